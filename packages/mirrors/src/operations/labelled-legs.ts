import { errorText, formatBytes, pollFor } from '@dmlog/base';
import type { Connection, LegStatus, LogStatus } from '@dmlog/control';
import { formatMirrorLine, legsIn, type MirrorLine } from '@dmlog/device-mapper';
import { isClustered } from '@dmlog/device-mapper/internal';
import { absentOf, covers, type Label, legBytesOf } from '@dmlog/legs/internal';
import { RECORD_LEGS_MAX } from '@dmlog/log/internal';
import { requireFit } from '../checks/device-fit.js';
import { liveSectorBytes, requireLabelFit } from '../checks/new-legs.js';
import { CommandFailure, ExitCode, refusal } from '../common/failure.js';
import { numberOf, type ProbedDevice, probeDevice } from '../devices/block-device.js';
import { withHeldDisks } from '../devices/held-disks.js';
import { LEG_CHANGE_TIMEOUT_MS, requireChanges } from '../environment/daemon-requests.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { newId, readLiveLog } from '../labels/disks.js';
import { labelDisk, newLegLabel, wipeDisk } from '../labels/format.js';
import { tryLabelOf } from '../labels/scan.js';
import type { LegChange, LegFlags } from './change-legs.js';
import { waitInSync } from './wait.js';

/** The daemon knows no legs while it reloads the table, as for a drop. */
const RELOAD_MS_MAX = 5000;

/** A labelled mirror that is up. */
interface LabelledMirror {
  readonly name: string;
  readonly line: MirrorLine;
  readonly flags: LegFlags;
  readonly connect: () => Connection;
  readonly environment: MirrorEnvironment;
}

/**
 * `leg replace|add|remove` of a labelled mirror.
 *
 * @param onAdded is called once the new disk is a leg.
 */
export async function changeLabelledLegs(
  mirror: LabelledMirror,
  change: LegChange,
  onAdded: () => Promise<void>,
): Promise<number> {
  const { name, line, flags, connect, environment } = mirror;
  const legs = await legsOf(mirror);
  const device = change.new === undefined ? null : await probeDevice(change.new, environment);
  const isLeg = legs.some(
    ({ deviceNumber, state }) => state !== 'missing' && deviceNumber === device?.number,
  );
  const old =
    change.old === undefined
      ? await missingLegOn(device, legs)
      : await oldLeg(name, change.old, legs, device === null ? 'none' : isLeg ? 'added' : 'new');
  if (isLeg && old?.state !== 'missing' && old?.deviceNumber === device?.number)
    throw refusal(`${change.new} is a leg of ${name} already`);
  const count = legs.length + (device === null || isLeg ? 0 : 1) - (old === null ? 0 : 1);
  if (count < 2)
    throw refusal(`${name} would have one leg: dmlogctl leg replace ${name} ${change.old} <new disk>`);
  if (count > RECORD_LEGS_MAX) throw refusal(`a mirror has at most ${RECORD_LEGS_MAX} legs`);
  const label = device === null || isLeg ? null : await fitLabel(mirror, device, { legs, old }, change.old);
  if (flags.dryRun === true) {
    environment.out(`# dmlog would change the legs of ${name}\n`);
    return ExitCode.OK;
  }
  if (device !== null && !isLeg) {
    await withHeldDisks([device], async () => {
      if (label !== null) await labelNewLeg(name, device, label);
      await applyChange(mirror, device, old);
    });
    environment.out(`${name}: ${device.path} is now a leg, and gets all data that was ever written\n`);
  } else if (old !== null) await applyChange(mirror, null, old);
  await onAdded();
  if (old !== null && change.old !== undefined) environment.out(`${name}: ${old.name} is no longer a leg\n`);
  if (device !== null && !isLeg) reportForgotten(mirror, legs, old);
  if (device === null || !flags.wait) return ExitCode.OK;
  return waitInSync(connect(), [line.log.uuid ?? name], { ...flags, added: device.number }, environment);
}

async function labelNewLeg(name: string, device: ProbedDevice, label: Label): Promise<void> {
  try {
    await labelDisk(device, { ...label, hasOldData: await wipeDisk(device, label) }, null);
  } catch (cause) {
    const message = `${device.path} cannot be labelled (${errorText(cause)}): name a disk that works. The legs of ${name} were not changed`;
    throw new CommandFailure(ExitCode.SYSTEM, message, { cause });
  }
}

/** The log of a local mirror forgets its missing legs when it gets a new one. */
function reportForgotten(
  { name, line, environment }: LabelledMirror,
  before: readonly LegStatus[],
  old: LegStatus | null,
): void {
  for (const leg of isClustered(line.log) ? [] : before)
    if (leg.state === 'missing' && leg !== old)
      environment.out(
        `${name}: ${leg.name} does not return by itself any more. Once it works: dmlogctl leg add ${name} <disk>\n`,
      );
}

/**
 * A new leg is wiped before the change is planned. If it is a former leg, it may have the last copy of the data.
 *
 * @throws CommandFailure unless a complete leg stays, which must be readable in that case.
 */
async function requireSource(
  { name, line, flags }: LabelledMirror,
  legs: readonly LegStatus[],
  old: LegStatus | null,
  isFormerLeg: boolean,
): Promise<void> {
  const mayLoseWrites = isClustered(line.log);
  if (mayLoseWrites && flags.loseWrites === true) return;
  for (const { state, identity, deviceNumber } of legs) {
    if (state !== 'complete' || identity === old?.identity) continue;
    if (!isFormerLeg || (await tryLabelOf(deviceNumber ?? ''))?.kind === 'label') return;
  }
  const otherwise = mayLoseWrites ? ', or give --lose-writes' : '';
  throw refusal(
    `no leg that ${name} would keep has all data: dmlogctl wait ${name}, then try again${otherwise}`,
    ExitCode.NOT_DONE,
  );
}

async function liveLogOf({ line, connect }: LabelledMirror): Promise<LogStatus | undefined> {
  const { status } = await connect().status();
  requireChanges(status, line);
  return status.logs.find(({ uuid, state }) => uuid === line.log.uuid && state === 'live');
}

async function legsOf(mirror: LabelledMirror): Promise<readonly LegStatus[]> {
  const { name, line } = mirror;
  const steadyLog = async (): Promise<LogStatus | undefined> => {
    const log = await liveLogOf(mirror);
    return log?.deviceStatus === 'D' || (log?.legs?.length ?? 0) > 0 ? log : undefined;
  };
  const log = await pollFor(steadyLog, RELOAD_MS_MAX, { signal: mirror.environment.signal });
  // The disks may not have this record: a leg that it has dropped may still be needed, or start alone.
  if (log?.deviceStatus === 'D' && !isClustered(line.log))
    throw refusal(
      `the log of ${name} has failed: dmlogctl refresh ${name}, then try again`,
      ExitCode.NOT_DONE,
    );
  const legs = log?.legs ?? [];
  if (legs.length > 0) return legs;
  throw refusal(`the daemon does not know the legs of ${name} now: see dmlogctl status`, ExitCode.NOT_DONE);
}

/** The missing leg that this disk was. An added disk gets a new id, so that leg could never return. */
async function missingLegOn(
  device: ProbedDevice | null,
  legs: readonly LegStatus[],
): Promise<LegStatus | null> {
  const reading = device && (await tryLabelOf(device.number));
  const id = reading?.kind === 'label' ? reading.label.leg : undefined;
  return (
    legs.find(({ identity, state }) => id !== undefined && identity === id && state === 'missing') ?? null
  );
}

/**
 * The leg that a path, a name in the status, or an id means. An argument that leads to no leg means the one
 * that is missing. A disk with another label does so only if a new disk is to come. Null: it was replaced already,
 * by an earlier call.
 */
async function oldLeg(
  name: string,
  path: string,
  legs: readonly LegStatus[],
  successor: 'none' | 'new' | 'added',
): Promise<LegStatus | null> {
  const number = await numberOf(path).catch(() => null);
  const reading = number === null ? null : await tryLabelOf(number);
  const id = reading?.kind === 'label' ? reading.label.leg : path;
  const missing = legs.filter(({ state }) => state === 'missing');
  const found =
    legs.find(
      ({ deviceNumber, state }) => number !== null && deviceNumber === number && state !== 'missing',
    ) ??
    legs.find(({ identity }) => identity === id) ??
    [...missing, ...legs].find((leg) => leg.name === path) ??
    (missing.length === 1 && (successor === 'new' || reading?.kind !== 'label') ? missing[0] : undefined);
  if (found !== undefined || successor === 'added') return found ?? null;
  throw refusal(`${path} is not a leg of ${name}: its legs are ${legs.map((leg) => leg.name).join(', ')}`);
}

/**
 * The label that the new leg is to get. Null: the disk keeps the one that an earlier command gave it. The change
 * that a command has asked for outlives that command, and may be adding the disk under that id.
 *
 * @throws CommandFailure if the disk cannot be a leg.
 */
async function fitLabel(
  mirror: LabelledMirror,
  device: ProbedDevice,
  { legs, old }: { readonly legs: readonly LegStatus[]; readonly old: LegStatus | null },
  oldPath?: string,
): Promise<Label | null> {
  const { name, line, flags, environment } = mirror;
  // In this order: the members list a new leg before its own label has an epoch.
  const reading = await tryLabelOf(device.number);
  const { label } = await readLiveLog(line);
  const own = reading?.kind === 'label' && reading.label.mirror === label.mirror ? reading.label : null;
  if (own?.leg === label.witnessDevice) throw refusal(`${device.path} is the witness of ${name}`);
  // A former leg holds nothing that the mirror lacks, unless it was used alone.
  const force = flags.force === true || (own !== null && (covers(label, own) || oldPath === device.path));
  await requireLabelFit(device, { name, force }, environment);
  if (device.sizeBytes < legBytesOf(label))
    throw refusal(
      `${device.path} has ${device.sizeBytes} bytes, and a leg of ${name} needs ${legBytesOf(label)} (${formatBytes(legBytesOf(label))})`,
    );
  const sectorBytes = await liveSectorBytes(legsIn(formatMirrorLine(line)), environment);
  requireFit(device, { name, lengthSectors: label.lengthSectors, sectorBytes });
  const mayBeJoining = own !== null && isJoining(own, label, legs);
  if (mayBeJoining) return null;
  // Without a witness, only its label shows that the mirror has not gone on with that leg alone.
  if (own !== null && absentOf(label, []).includes(own.leg))
    throw refusal(
      `${device.path} is still leaving ${name}: see dmlogctl status, then try again`,
      ExitCode.NOT_DONE,
    );
  await requireSource(mirror, legs, old, own !== null);
  return newLegLabel(label, newId(), false);
}

/** Whether the disk with the label `own` was labelled as a new leg, and is not among `legs` yet. */
const isJoining = (own: Label, live: Label, legs: readonly LegStatus[]): boolean =>
  !legs.some(({ identity }) => identity === own.leg) &&
  (own.epoch === 0 || live.legs.some(({ id, state }) => id === own.leg && state === 'member'));

async function applyChange(
  mirror: LabelledMirror,
  added: ProbedDevice | null,
  old: LegStatus | null,
): Promise<void> {
  const { line, flags, connect } = mirror;
  const params = {
    log: line.log.uuid,
    ...(added === null ? {} : { add: added.number }),
    ...(old === null ? {} : { remove: old.identity }),
    loseWrites: flags.loseWrites === true,
  };
  await connect().request('legs', params, LEG_CHANGE_TIMEOUT_MS);
  if (!isClustered(line.log)) await requireRecorded(mirror);
}

/** The operator must not take the old leg away while it may be the only one with the data. */
async function requireRecorded(mirror: LabelledMirror): Promise<void> {
  if ((await liveLogOf(mirror))?.deviceStatus === 'A') return;
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `the change of legs of ${mirror.name} was not recorded: keep all disks, and see dmlogctl status`,
  );
}
