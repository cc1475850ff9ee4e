import { currentBoot } from '@dmlog/block-device/internal';
import type { Connection } from '@dmlog/control';
import { waitForDaemon } from '@dmlog/control/internal';
import { type MirrorLine, parseMirrorLine } from '@dmlog/device-mapper';
import { hasDirectReads, labelledMirrorOf } from '@dmlog/device-mapper/internal';
import { recordWithout } from '@dmlog/legs';
import {
  absentOf,
  COPY_BLOCK_BYTES,
  type EpochChange,
  type LabelledStart,
  planLabelledStart,
  type ReadLog,
  recordForStart,
  repluggedLegs,
  type StartFacts,
  UnwritableWitnessError,
  whyNotBehind,
} from '@dmlog/legs/internal';
import { type ImageRecord, writeImageRecord } from '@dmlog/log';
import {
  requireAdmitted,
  requireFounder,
  requireSharedLegSupport,
  requireUnserved,
  requireVerifiedTable,
} from '../checks/shared-start.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { type Declaration, WAIT_SECONDS_DEFAULT } from '../declarations/schema.js';
import { numberOf } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { newId, thisOwner } from '../labels/disks.js';
import { newLegLabel, relabelDisk } from '../labels/format.js';
import { type FoundDisk, MirrorDisks, pathsOf, scanDisks } from '../labels/found-disks.js';
import { ownClaim, whyForeign } from '../labels/own-cluster.js';
import { buildOuter } from '../tables/direct-reads.js';
import { logHoldersOf, makeLabelledMirror } from '../tables/labelled-tables.js';
import { comesUp, linesOf } from '../tables/live-table.js';
import { withRequiredReads } from '../tables/required-reads.js';
import type { DryRun } from './create.js';
import { withReason } from './explain-failure.js';
import { waitForDevices } from './wait-for-devices.js';

export interface StartFlags extends DryRun {
  /** Seconds to wait for missing devices; default: as declared. */
  readonly wait?: number;
  /** Begin with the legs that are there, even if they may be stale. */
  readonly force?: boolean;
  /** Begin with this leg, and copy all its data to the others. */
  readonly from?: string;
  /** Of a labelled mirror: the machine or cluster that its labels name does not use it any more. */
  readonly takeOver?: boolean;
  /** Give a clustered mirror its declared size, even if its log records a larger one. */
  readonly shrink?: boolean;
}

interface Attempt extends StartFlags {
  /** Legs that have failed in this start, and count as absent. */
  readonly failed?: readonly string[];
}

interface Survey {
  readonly disks: MirrorDisks;
  /** The disks whose labels count. */
  readonly legs: readonly FoundDisk[];
  readonly unusable: readonly string[];
  /** Null: no disk has the history of all. */
  readonly facts: StartFacts | null;
}

interface Made {
  readonly line: MirrorLine;
  readonly copiesAll: boolean;
  /** For the operator, once the mirror is up. */
  readonly warning: string | null;
}

const notStarted = (name: string, why: string): CommandFailure =>
  new CommandFailure(ExitCode.NOT_DONE, `${name} was not started: ${why}`);

/** Finds the legs of a labelled mirror, and starts it if they are known to have all data. */
export async function startLabelled(
  declaration: Declaration,
  flags: StartFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<void> {
  const { name, uuid = '', clustered: isClustered = false } = declaration;
  const sinceMs = Date.now();
  const made = await makeFromLabels(declaration, flags, connect, environment).catch(
    async (error: unknown) => {
      const isPlain = flags.force !== true && flags.from === undefined && flags.dryRun !== true;
      const line = isPlain ? await remadeLine(name, environment) : null;
      if (line === null) throw error;
      return { line, copiesAll: false, warning: null };
    },
  );
  if (made === null) return;
  if (isClustered) await requireAdmitted({ name, uuid, sinceMs }, connect, environment);
  if (isClustered) await requireVerifiedTable(name, uuid, connect, environment);
  if (isClustered && made.copiesAll) await requireFounder(name, uuid, connect(), environment);
  if (hasDirectReads(made.line.log)) await buildOuter(name, made.line, environment);
  if (made.warning !== null) environment.error(`dmlogctl: ${made.warning}\n`);
}

/**
 * The daemon removes a mirror whose legs it refuses, and makes it again with the right ones. A start that began
 * in between has lost the disks and the name to that mirror. Null: there is no such mirror.
 */
async function remadeLine(name: string, environment: MirrorEnvironment): Promise<MirrorLine | null> {
  if (logHoldersOf(name, environment).length === 0 || !(await comesUp(name, environment))) return null;
  return parseMirrorLine((await linesOf(name, environment))?.[0] ?? '');
}

function reportUnused(
  { disks, unusable, facts }: Survey,
  { from }: StartFlags,
  { error }: MirrorEnvironment,
): void {
  for (const sentence of unusable) error(`dmlogctl: ${sentence}, and is left alone\n`);
  for (const [{ path }, what] of from === undefined ? disks.nonMembers(facts?.record ?? null) : [])
    error(`dmlogctl: ${path} is left alone: it is ${what}\n`);
}

/** Makes the device that has the log. Null: this is a dry run. */
async function makeFromLabels(
  declaration: Declaration,
  flags: Attempt,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<Made | null> {
  const { name, uuid = '' } = declaration;
  const seconds = flags.wait ?? declaration.waitSeconds ?? WAIT_SECONDS_DEFAULT;
  const daemon = flags.dryRun === true ? null : await waitForDaemon(connect, seconds, environment.signal);
  const found = await waitForMembers(declaration, flags, seconds, environment);
  const { disks, facts } = found;
  if (flags.failed === undefined) reportUnused(found, flags, environment);
  if (facts === null) throw notStarted(name, noFacts(name, disks, seconds));
  if (facts.label.isClustered !== (declaration.clustered === true))
    throw notStarted(
      name,
      `its labels say that it is ${facts.label.isClustered ? '' : 'not '}clustered: correct the declaration`,
    );
  if (flags.from !== undefined && !facts.record.legs.includes(facts.label.leg))
    throw notStarted(name, `${flags.from} is a leg that was removed or replaced: choose another`);
  const isForced = flags.force === true || flags.from !== undefined;
  const takesOver = isForced || flags.takeOver === true;
  const mismatch = await whyForeign(facts.label, environment);
  if (mismatch !== null && facts.isServed)
    environment.error(
      `dmlogctl: this cluster no longer matches the labels of ${name}. Once it is down on all nodes, it needs: dmlogctl up ${name} --take-over\n`,
    );
  const foreign = facts.isServed ? null : mismatch;
  if (foreign !== null && !takesOver)
    throw notStarted(name, `${foreign}. If no node there has it up: dmlogctl up ${name} --take-over`);
  const plan = planLabelledStart(facts, { isForced, machine: takesOver ? null : thisOwner().id });
  if (plan.kind !== 'start') throw notStarted(name, refusalText(name, plan, found, facts.record));
  const legs = plan.legs.flatMap((id) => found.legs.find(({ label }) => label.leg === id) ?? []);
  const others = flags.from === undefined ? [] : othersOf(found, facts);
  const copiesAll = plan.copiesAll || flags.from !== undefined;
  const away = facts.record.devices.filter(
    ({ identity }) => ![...legs, ...others].some(({ label }) => label.leg === identity),
  );
  const without = away.map((leg) => leg.name).join(' and ');
  if (flags.dryRun === true) {
    environment.out(`# ${name} would start with ${pathsOf([...legs, ...others])}\n`);
    return null;
  }
  const { isClustered } = facts.label;
  if (isClustered && copiesAll) await requireUnserved(name, uuid, environment);
  if (isClustered && away.length > 0) await requireSharedLegSupport(name, connect());
  // Other nodes may be writing the labels. clusterd begins the epoch of an ordinary start.
  const moves = foreign === null ? {} : { claim: await ownClaim(environment) };
  if (!isClustered || plan.isOverruled || copiesAll || foreign !== null) {
    const guardsFirstWrites = daemon?.status.guardsFirstWrites === true;
    const change = { isForced, mayBeOutdated: plan.isOverruled || copiesAll, guardsFirstWrites, ...moves };
    const members = await beginEpoch(found, legs, change, copiesAll).catch((error: unknown) => {
      if (!(error instanceof UnwritableWitnessError)) throw error;
      throw notStarted(
        name,
        `${error.message}. Repair the witness. To start anyway: dmlogctl up ${name} --force`,
      );
    });
    // Rule: start only with current legs. Each attempt has one leg less.
    const out = isClustered ? [] : plan.legs.filter((id) => !members.includes(id));
    // If the complete leg has failed, the operator did not mean to force a stale one.
    const next = { ...flags, wait: 0, force: plan.copiesAll, failed: [...(flags.failed ?? []), ...out] };
    if (out.length > 0) return makeFromLabels(declaration, next, connect, environment);
  }
  for (const disk of others)
    if (whyNotBehind(facts.label, disk.label) !== null)
      await relabelDisk(disk, newLegLabel(facts.label, newId(), true));
  const numbers = [...legs, ...others].map(({ deviceNumber }) => deviceNumber);
  const lacksLeg = legs.length < facts.record.inTable && !copiesAll;
  const sinceMs = Date.now();
  const line = await makeLabelledMirror(
    await withRequiredReads(declaration, environment),
    // A growth changes the labels first.
    { ...facts.label, lengthSectors: facts.record.targetSectors },
    { numbers, lacksLeg, copiesAll },
    environment,
  ).catch(async (cause: Error) => {
    if (!isClustered && logHoldersOf(name, environment).length === 0)
      await disks
        .withCopies({ isWritable: true }, (copies) => copies.beginEpoch({ owner: null }))
        .catch(() => {});
    throw await withReason(cause, sinceMs, { connection: connect, uuids: [uuid] });
  });
  const lacking =
    away.length > 0 ? `${name} starts without ${without}, and takes it back when it reappears` : null;
  const lone = numbers.length === 1 ? `${name} has one leg: dmlogctl leg add ${name} <disk>` : null;
  return { line, copiesAll, warning: copiesAll ? lone : lacking };
}

/** Surveys the disks until all members are present, or the time is over. */
async function waitForMembers(
  declaration: Declaration,
  flags: Attempt,
  seconds: number,
  environment: MirrorEnvironment,
): Promise<Survey> {
  const probe = () => survey(declaration, flags, environment);
  const awaited = ({ facts, disks }: Survey) => {
    const isWhole = facts !== null && absentOf(facts.label, facts.present).length === 0;
    return isWhole || disks.isSplit || flags.from !== undefined ? null : 'its disks';
  };
  return waitForDevices({ mirror: declaration.name, seconds, probe, awaited }, environment);
}

async function survey(
  { name, uuid = '', clustered }: Declaration,
  { from, failed = [] }: Attempt,
  environment: MirrorEnvironment,
): Promise<Survey> {
  const scan = await scanDisks(environment);
  const working = scan.disks.filter(({ label }) => !failed.includes(label.leg));
  const disks = new MirrorDisks(labelledMirrorOf(uuid), working);
  const legs = from === undefined ? disks.legs : [await chosen(name, disks, from)];
  const found = { disks, legs, unusable: scan.unusable };
  if (from === undefined && disks.newest === null) return { ...found, facts: null };
  const isServed = clustered === true && (await environment.isLogServed?.(uuid)) === true;
  return disks.withCopies({ legs, isWritable: false }, async (copies) => {
    const log = await copies.read();
    const { label } = log;
    const record = checkedRecord(log, legs, Math.floor(Date.now() / 1000)) ?? log.record;
    const present = legs.map((disk) => disk.label.leg);
    return { ...found, facts: { label, record, present, witness: await copies.witnessOf(label), isServed } };
  });
}

/** See `recordForStart`. */
function checkedRecord(log: ReadLog, legs: readonly FoundDisk[], now: number): ImageRecord | null {
  const found = legs.map((disk) => ({ ...disk, identity: disk.label.leg }));
  return recordForStart(log, now, repluggedLegs(log, found, currentBoot()));
}

async function chosen(name: string, disks: MirrorDisks, path: string): Promise<FoundDisk> {
  const number = await numberOf(path);
  const sources = disks.all.filter((disk) => disk !== disks.witness && disk.label.epoch > 0);
  const source = sources.find(({ deviceNumber }) => deviceNumber === number);
  if (source !== undefined) return source;
  throw new CommandFailure(
    ExitCode.USAGE,
    `${name} was not started: ${path} is not one of its available legs (${pathsOf(sources) || 'none'})`,
  );
}

/** The disks that get the data of the chosen one. A leg that was replaced stays as it is. */
function othersOf({ disks, legs: [source] }: Survey, { label, record }: StartFacts): FoundDisk[] {
  return disks.legs.filter(
    ({ label: other }) =>
      other.leg !== source?.label.leg &&
      (record.legs.includes(other.leg) || other.epoch === 0 || other.epoch > label.epoch || disks.isSplit),
  );
}

/**
 * Records on the disks and the witness, before the start, that the absent legs become stale. Returns the members.
 *
 * @param isFirstAlone only the first of `legs` is to be complete. The table says so too, but a daemon that has lost
 *   its state goes by the record.
 */
function beginEpoch(
  { disks, legs: known }: Survey,
  legs: readonly FoundDisk[],
  change: EpochChange,
  isFirstAlone: boolean,
): Promise<string[]> {
  return disks.withCopies({ legs: known, isWritable: true }, async (copies) => {
    const log = await copies.read();
    const { label, image } = log;
    const now = Math.floor(Date.now() / 1000);
    const checked = checkedRecord(log, known, now);
    // First, or a leg whose drop was interrupted would have to leave, which needs the witness.
    const corrected = (label.isClustered ? null : withReturning(checked ?? log.record, legs)) ?? checked;
    await copies.beginEpoch({ owner: label.isClustered ? null : thisOwner(), record: corrected, ...change });
    const before = corrected ?? log.record;
    const present = legs.map((disk) => ({ ...disk, identity: disk.label.leg }));
    // A source that has just failed gets no record: the next attempt chooses another.
    const source = isFirstAlone ? copies.members?.find((id) => id === legs[0]?.label.leg) : undefined;
    const record = source === undefined ? before : withSoleSource(before, source, now);
    const next = recordWithout(record, present, currentBoot(), now) ?? record;
    if (next !== before && !label.isClustered) {
      const changed = image.slice();
      writeImageRecord(changed, next);
      await copies.write(changed, [0, COPY_BLOCK_BYTES], 1);
    }
    return copies.members ?? [];
  });
}

function withSoleSource(record: ImageRecord, source: string, now: number): ImageRecord {
  const devices = record.devices.map((leg) =>
    leg.identity === source
      ? { ...leg, staleSince: null, isNew: false }
      : { ...leg, staleSince: leg.staleSince ?? now },
  );
  return { ...record, devices };
}

/**
 * The record with the legs that come back in the table, so that their own copies of the log call them stale. A daemon
 * may be able to read only such a leg, and not the witness that it names. Null: none comes back.
 */
function withReturning(record: ImageRecord, legs: readonly FoundDisk[]): ImageRecord | null {
  const { devices, inTable } = record;
  const missing = devices.slice(inTable);
  const back = missing.filter(({ identity }) => legs.some(({ label }) => label.leg === identity));
  if (back.length === 0) return null;
  const away = missing.filter((leg) => !back.includes(leg));
  const ordered = [...devices.slice(0, inTable), ...back, ...away];
  return {
    ...record,
    devices: ordered,
    legs: ordered.map(({ identity }) => identity),
    inTable: inTable + back.length,
  };
}

function noFacts(name: string, disks: MirrorDisks, seconds: number): string {
  const command = `dmlogctl up ${name} --from <disk>`;
  if (disks.isSplit)
    return `${pathsOf(disks.legs)} were used separately, and each may have data that the other lacks. To keep the data of one disk, and lose the rest: ${command}`;
  if (disks.all.some((disk) => disk !== disks.witness))
    return `no disk can be identified as a leg. Unplug the clones, or choose one: ${command}`;
  return `no disk with its label has appeared after ${seconds} s`;
}

function refusalText(
  name: string,
  plan: Exclude<LabelledStart, { kind: 'start' }>,
  { legs }: Survey,
  record: ImageRecord,
): string {
  const force = `dmlogctl up ${name} --force`;
  if (plan.kind === 'owned')
    return `the machine ${plan.owner} has it up. Take it down there. If you are sure that it is powered off: dmlogctl up ${name} --take-over`;
  const there = pathsOf(legs);
  const names = plan.absent.map((id) => record.devices.find(({ identity }) => identity === id)?.name ?? id);
  const [those, is, has, it, disk] =
    names.length > 1
      ? ['legs that were', 'are', 'have', 'them', 'those disks']
      : ['leg that was', 'is', 'has', 'it', 'that disk'];
  const away = names.length === 0 ? 'another disk' : `the ${those} ${names.join(' and ')}`;
  if (plan.kind === 'unproven')
    return `${away} ${is} missing, and no witness shows whether the mirror ran on ${it} without ${there}. Bring ${disk} back. To start anyway: ${force}`;
  return `${there} ${legs.length === 1 ? 'lacks' : 'lack'} data that only ${away} ${has}. Bring ${disk} back. To start with the available legs, and lose the rest: ${force}`;
}
