import { errorText, SECTOR_BYTES } from '@dmlog/base';
import { currentBoot } from '@dmlog/block-device/internal';
import type { Connection } from '@dmlog/control';
import { waitForDaemon } from '@dmlog/control/internal';
import { recordWithout, staleReason } from '@dmlog/legs';
import { OUTDATED_LOG } from '@dmlog/legs/internal';
import { orderLegs } from '@dmlog/log/internal';
import { chooseLegAdvice, refuseBareLegs, requireChosenLeg } from '../checks/bare-legs.js';
import { hasNoCompleteLeg, NO_COMPLETE_LEG } from '../checks/complete-leg.js';
import { type DeclaredDevices, findDeclared } from '../checks/declared-legs.js';
import { recordOn } from '../checks/known-legs.js';
import { MISSING } from '../checks/mirror-devices.js';
import { namesEachLeg } from '../checks/shared-start.js';
import {
  chosenSource,
  knownLegsFirst,
  whyFirstIsBlank,
  whyNoLegIsKnown,
  withoutUnfitLegs,
} from '../checks/start-legs.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { parseBytes } from '../common/sizes.js';
import type { Declaration } from '../declarations/schema.js';
import { logsOf, WAIT_SECONDS_DEFAULT } from '../declarations/schema.js';
import type { ProbedDevice } from '../devices/block-device.js';
import { writeRecord } from '../devices/log-head.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { dropLogAnchor } from '../log-copies/anchor.js';
import { clusteredUuid } from '../tables/log-group.js';
import { adjustLogs } from './change-logs.js';
import { type CreateFlags, createMirror, REGION_SIZE_DEFAULT } from './create.js';
import { requireNeededLog } from './needs-log.js';
import type { StartFlags } from './start-labelled.js';
import { waitForDevices } from './wait-for-devices.js';

/** Starts a declared bare mirror, without the legs that do not appear in time. */
export async function startBare(
  declaration: Declaration,
  flags: StartFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<void> {
  const { name } = declaration;
  const seconds = flags.wait ?? declaration.waitSeconds ?? WAIT_SECONDS_DEFAULT;
  if (flags.dryRun !== true) {
    // The daemon may know more of the legs than the log device does.
    await waitForDaemon(connect, seconds, environment.signal);
    await dropLogAnchor(name, environment);
  }
  const seen = await waitForDeclared(declaration, seconds, environment);
  await startWith(
    declaration,
    seen,
    { ...flags, wait: seconds },
    connect,
    seen.copies?.wrapEnvironment(environment) ?? environment,
  );
  if (flags.dryRun === true) return;
  if (seen.copies?.lacksMember === true)
    environment.error(
      `dmlogctl: ${name} starts without one of its log devices, and takes it back when it reappears\n`,
    );
  // Once there are copies their roster counts: another node may have changed it since this file was written.
  if (seen.copies === null)
    await adjustLogs(declaration, {}, connect, environment).catch((cause: unknown) =>
      environment.error(`dmlogctl: ${name} is up with one copy of its log: ${errorText(cause)}\n`),
    );
}

async function startWith(
  declaration: Declaration,
  seen: DeclaredDevices,
  flags: StartFlags & { readonly wait: number },
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<void> {
  const { name } = declaration;
  const { error } = environment;
  for (const path of seen.unknownDisks)
    error(
      `dmlogctl: ${path} is not the disk that ${name} had before, and is left alone; to make it a leg: dmlogctl adjust ${name}\n`,
    );
  const begun = {
    ...{ ...seen, name, hasLog: logsOf(declaration).length > 0, isClustered: declaration.clustered === true },
    ...{ uuid: declaration.uuid, isDeclared: true, isDryRun: flags.dryRun === true },
  };
  requireNeededLog(declaration, seen);
  await refuseBareLegs(begun, environment);
  const found = await withoutUnfitLegs(declaration, seen, environment);
  const source =
    flags.from === undefined ? null : await chosenSource(declaration, found, flags.from, environment);
  if (source === null) {
    await requireChosenLeg(begun, environment);
    requireStart(declaration, found, flags, flags.wait);
    const isChecked = flags.force !== true && !begun.isClustered;
    const why = isChecked ? (whyFirstIsBlank(found) ?? (await whyNoLegIsKnown(found, environment))) : null;
    if (why !== null)
      throw new CommandFailure(
        ExitCode.NOT_DONE,
        `${name} was not started: ${why}. Correct the declaration. If a declared leg has the data: dmlogctl up ${name} --from <that leg>`,
      );
  }
  const there = knownLegsFirst(declaration, found);
  const legs = source === null ? there : [source, ...there.filter((leg) => leg !== source)];
  const away = declaration.legs.filter((_, i) => found.legs[i] === null);
  const wanted = wantedMirror(
    await withSharedSize(declaration, found, flags, environment),
    found,
    legs,
    flags,
  );
  if (flags.dryRun === true) {
    if (away.length > 0) error(`dmlogctl: ${name} would start without ${away.join(' and ')}\n`);
    await createMirror(name, wanted, connect, environment);
    return;
  }
  if (!begun.isClustered && found.log?.holders.length === 0) await found.copies?.beginEpoch();
  // Other nodes may be using the log device. clusterd records the missing legs.
  if (away.length > 0 && declaration.clustered !== true && source === null)
    await recordMissing(found, legs, environment);
  await createMirror(name, wanted, connect, environment);
  if (away.length === 0) return;
  const then =
    (found.known?.devices.length ?? 0) <= legs.length || source !== null
      ? `: when it is back, dmlogctl adjust ${name}`
      : ', and takes it back when it reappears';
  error(`dmlogctl: ${name} starts without ${away.join(' and ')}${then}\n`);
}

/** Another node may have grown the mirror since this node's declaration was written, or failed to. */
async function withSharedSize(
  declaration: Declaration,
  { log, saved }: DeclaredDevices,
  { shrink }: StartFlags,
  { error, isLogServed }: MirrorEnvironment,
): Promise<Declaration> {
  const { name, uuid = clusteredUuid(name), clustered, size } = declaration;
  // The length counts even if the bits of that log are outdated.
  const sectors = Math.max(recordOn(log)?.targetSectors ?? 0, saved?.targetSectors ?? 0);
  const declared = size === undefined ? 0 : parseBytes(size, 'size') / SECTOR_BYTES;
  if (clustered !== true || shrink === true || sectors === 0 || declared === sectors) return declaration;
  const recorded = `${sectors}s`;
  if (declared > sectors) {
    if ((await isLogServed?.(uuid)) !== true) return declaration;
    error(
      `dmlogctl: ${name} is shorter than declared on the other nodes, and keeps that length. To grow it: dmlogctl adjust ${name}\n`,
    );
  } else if (size !== undefined)
    error(
      `dmlogctl: ${name} is longer than declared, and keeps its length: write size = "${recorded}". To cut it off instead, take it down everywhere, then: dmlogctl up ${name} --shrink\n`,
    );
  return { ...declaration, size: recorded };
}

function wantedMirror(
  {
    log,
    logs,
    uuid,
    clustered,
    integratedFlush,
    directReads,
    directWrites,
    needsLog,
    regionSize,
    size,
  }: Declaration,
  { legs, log: logDevice, copies, known: record }: DeclaredDevices,
  ordered: readonly ProbedDevice[],
  { dryRun, force, from }: StartFlags,
): CreateFlags {
  const there = ordered.map(({ path }) => path);
  // `sync` copies from the first declared leg. That may be a stale one, while a complete one is there.
  const known = legs.flatMap((device) => device?.leg ?? []);
  const hasSource = record !== null && orderLegs(record, known, currentBoot()).order !== null;
  // The length that the mirror had: a leg that is missing may be the smallest.
  const length = size ?? (record?.targetSectors === undefined ? undefined : `${record.targetSectors}s`);
  return {
    // The kernel needs two legs.
    leg: there.length === 1 ? [...there, MISSING] : there,
    regionSize: regionSize ?? REGION_SIZE_DEFAULT,
    handleErrors: true,
    isDeclared: true,
    ...(from === undefined ? {} : { sync: 'sync', isSourceChosen: true }),
    lacksLeg: there.length < legs.length,
    ...((log ?? logs) === undefined ? {} : { log: logDevice?.path ?? MISSING }),
    ...(copies === null ? {} : { logCopies: copies }),
    ...(uuid === undefined ? {} : { uuid }),
    ...(length === undefined ? {} : { size: length }),
    ...(clustered === undefined ? {} : { clustered }),
    ...(integratedFlush === undefined ? {} : { integratedFlush }),
    ...(directReads === undefined ? {} : { directReads }),
    ...(directWrites === undefined ? {} : { directWrites }),
    ...(needsLog === undefined ? {} : { needsLog }),
    ...(dryRun === undefined ? {} : { dryRun }),
    ...(force === true && !hasSource && (clustered !== true || there.length === legs.length)
      ? { sync: 'sync' }
      : {}),
  };
}

/** Probes the devices until all are present, or the time is over. */
async function waitForDeclared(
  declaration: Declaration,
  seconds: number,
  environment: MirrorEnvironment,
): Promise<DeclaredDevices> {
  const probe = () => findDeclared(declaration, environment);
  const awaited = ({ missing }: DeclaredDevices) => (missing.length === 0 ? null : missing.join(' and '));
  return waitForDevices({ mirror: declaration.name, seconds, probe, awaited }, environment);
}

/** @throws CommandFailure where the mirror must not begin with what is there. */
function requireStart(
  { name, legs, clustered }: Declaration,
  found: DeclaredDevices,
  { force }: StartFlags,
  seconds: number,
): void {
  const { missing } = found;
  const refuse = (why: string): never => {
    const what =
      missing.length === 0 ? 'no leg is available' : `${missing.join(' and ')} is missing after ${seconds} s`;
    throw new CommandFailure(ExitCode.NOT_DONE, `${name} was not started: ${what}${why}`);
  };
  const forced = `To copy the first available declared leg to the others, and lose what only they have: dmlogctl up ${name} --force`;
  const isForced = force === true && clustered !== true;
  if (found.hasLogMoved && !isForced)
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `${name} was not started: ${OUTDATED_LOG}. Declare that device. ${forced}`,
    );
  const otherwise =
    clustered === true
      ? `With a new log instead, once the mirror is down on all nodes: dmlogctl mirror create ${name} --clustered --log <device> --sync sync --leg <the leg with the data> <others>`
      : forced;
  const needsLog = found.log === null && found.saved?.failedLog === undefined && !isForced;
  if (needsLog && found.logDoubt !== null)
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `${name} was not started: ${found.logDoubt}. Bring back ${found.missingLogs.join(' and ') || 'the device that has its log'}. ${otherwise}`,
    );
  if (needsLog && found.missingLogs.length > 0)
    refuse(`, and only the log device records which leg has all data. Bring it back. ${otherwise}`);
  if (found.legs.every((leg) => leg === null)) refuse('');
  const isWhole = found.legs.every((leg) => leg !== null);
  if (hasNoCompleteLeg(found.known) && force !== true)
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `${name} was not started: ${NO_COMPLETE_LEG}. ${chooseLegAdvice({ name, isClustered: clustered === true, isDeclared: true })}`,
    );
  if (clustered === true) {
    if (!isWhole && !namesEachLeg(found.record))
      refuse(', and a clustered mirror has the same legs on all nodes. Bring the leg back');
    return;
  }
  if (force === true) return;
  const known = found.legs.flatMap((device) => device?.leg ?? []);
  const order = orderLegs(found.known, known, currentBoot());
  if (order.order === null) {
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `${name} was not started: ${staleReason(known, order)}. Bring that disk back. To start with the available legs, and lose the rest for good: dmlogctl up ${name} --force`,
    );
  }
  if (found.known !== null || isWhole) return;
  const there = legs.filter((_, i) => found.legs[i] !== null).join(' and ');
  refuse(
    `, and it is not known whether ${there} has all data. Bring the leg back. To start anyway: dmlogctl up ${name} --force`,
  );
}

/** Records on the log device, before the mirror starts, that the missing legs become stale. */
async function recordMissing(
  { record, log }: DeclaredDevices,
  legs: readonly ProbedDevice[],
  environment: MirrorEnvironment,
): Promise<void> {
  const present = legs.flatMap(({ leg }) => leg ?? []);
  if (record === null || log === null || present.length < legs.length) return;
  const next = recordWithout(record, present, currentBoot(), Math.floor(Date.now() / 1000));
  if (next !== null) await (environment.writeRecord ?? writeRecord)(log.number, next);
}
