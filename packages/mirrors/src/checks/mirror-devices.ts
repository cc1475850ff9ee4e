/** Probes the devices of a mirror that is to be made, and refuses those that would lose data. */

import { currentBoot } from '@dmlog/block-device/internal';
import { LOG_IN_MEMORY } from '@dmlog/control/internal';
import { matchOf } from '@dmlog/legs';
import { UNREADABLE_LOG } from '@dmlog/legs/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { inUse, type ProbedDevice, probeDevice, probeLeg } from '../devices/block-device.js';
import type { FindingsBlock } from '../devices/log-findings.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import type { Anchored } from '../log-copies/anchor.js';
import { refuseBareLegs, requireChosenLeg, sharedFindingsOf } from './bare-legs.js';
import { startOrder, unsafeStart } from './complete-leg.js';
import { haveSameId, requireWritable, sameIdRefusal } from './device-fit.js';
import { type KnownLegs, recordsOf } from './known-legs.js';
import { compareLeg, contentOn, type LegComparison } from './leg-comparison.js';
import {
  legWronglyInSync,
  type MirrorDevices,
  requireCopies,
  requireNoOverlap,
  requireNothingLost,
} from './mirror-checks.js';
import { sharedLegs } from './shared-start.js';

/** In the place of a leg or of the log device: the mirror begins without it. */
export const MISSING = 'missing';

export interface DeviceFlags {
  readonly leg: readonly string[];
  /** Absent: a log in memory. */
  readonly log?: string;
  readonly uuid?: string;
  readonly sync?: 'sync' | 'nosync';
  readonly clustered?: boolean;
  /** The mirror has more legs, which are not there. */
  readonly lacksLeg?: boolean;
  /** Overwrite existing data on the devices. */
  readonly force?: boolean;
  /** `up` makes the mirror, whose `--force` overwrites no foreign data. */
  readonly isDeclared?: boolean;
  /** `log` has one of these copies. */
  readonly logCopies?: Anchored;
  readonly dryRun?: boolean;
}

export interface CheckedDevices extends MirrorDevices {
  /** The recorded legs of the mirror, if it was made of these legs before. */
  readonly before: KnownLegs | null;
  /** The log device is known to have failed. */
  readonly hasLogFailed: boolean;
  /** A leg that the log calls a copy of the first leg, although it is not. */
  readonly mistaken: ProbedDevice | null;
  /** The legs are those that the log device of a clustered mirror names. */
  readonly isShared: boolean;
  /** The findings on the log device that this start settles with `sync`. */
  readonly findings: readonly FindingsBlock[];
}

/** The legs come in the order of the table. @throws CommandFailure */
export async function checkedDevices(
  name: string,
  flags: DeviceFlags,
  environment: MirrorEnvironment,
): Promise<CheckedDevices> {
  const { error } = environment;
  const mirror = { name, uuid: flags.uuid };
  const isClustered = flags.clustered === true;
  const legs: ProbedDevice[] = [];
  for (const path of flags.leg) legs.push(await probeLeg(path, environment));
  const { saved } = await recordsOf(mirror, legs, null, environment);
  const hasLogFailed = saved?.failedLog !== undefined && !isClustered;
  const log = await probeLogDevice(flags, hasLogFailed, (path) => probeDevice(path, environment));
  if (contentOn(log).isCopy === true && flags.logCopies === undefined)
    throw new CommandFailure(
      ExitCode.USAGE,
      `${flags.log} holds one of several copies of a log, which may be outdated: declare them as logs, and use dmlogctl up. To begin a new log, first zero the first block of each of them; nothing was made`,
    );
  const records = await recordsOf(mirror, legs, log, environment);
  const typed = { legs, log };
  requireNoOverlap(typed);
  const start = {
    ...{ ...mirror, ...typed, ...records, isClustered, hasLog: flags.log !== undefined },
    ...{ isDeclared: flags.isDeclared === true, isDryRun: flags.dryRun === true },
  };
  // `--force` accepts a leg that another device-mapper device holds.
  if (flags.force !== true || legs.some(({ isClaimed }) => isClaimed === true))
    await refuseBareLegs(start, environment);
  for (const leg of legs) if (leg.isClaimed === true) throw inUse(leg);
  if (flags.sync !== 'sync') await requireChosenLeg(start, environment);
  const findings = flags.sync === 'sync' ? await sharedFindingsOf(start, environment) : [];
  const all = log === null ? legs : [...legs, log];
  for (const device of all) requireWritable(device);
  requireDistinctIds(all, records.known);
  const lacksLeg = flags.lacksLeg === true || legs.length === 1;
  const shared = isClustered && flags.sync === undefined ? sharedLegs(typed, lacksLeg) : null;
  const ordered = shared ?? (flags.sync !== undefined || isClustered ? legs : startOrder(legs, records));
  if (shared === null && ordered[0] !== legs[0])
    error(`dmlogctl: ${ordered[0]?.path} comes first: the other legs lack data\n`);
  reportUnreadable(typed, flags, environment);
  const isCompared = flags.sync === undefined && records.record !== null;
  const before = isOf(records.known, ordered) ? records.known : null;
  const devices = {
    legs: ordered,
    log,
    wereLegs: before !== null,
    comparisons: await compareLegs(ordered, isCompared ? log : null, environment),
  };
  if (flags.force !== true) {
    requireNothingLost(devices, flags.isDeclared === true);
    if (flags.sync === 'nosync') requireCopies(devices);
  }
  if (log === null && flags.log !== undefined)
    error(`dmlogctl: ${name} starts without its log device: ${LOG_IN_MEMORY}\n`);
  // Its holder may have written a leg that `--force` accepts.
  const isHeld = records.record !== null && legs.some(({ holders }) => holders.length > 0);
  const mistaken =
    legWronglyInSync(devices) ??
    unrecordedLeg(ordered, records.record) ??
    (isHeld ? (ordered[1] ?? null) : null);
  return { ...devices, before, hasLogFailed, mistaken, findings, isShared: shared !== null };
}

const isIn = (known: KnownLegs, { leg }: ProbedDevice): boolean =>
  leg !== undefined && matchOf(known, leg, currentBoot()) !== 'none';

const isOf = (known: KnownLegs | null, legs: readonly ProbedDevice[]): boolean =>
  known !== null && legs.every((leg) => isIn(known, leg));

/**
 * A disk without an id that takes the place of another one. It may be a leg that was replaced earlier, and
 * differ in a few regions only, which the daemon's samples would miss.
 */
function unrecordedLeg(
  [first, ...others]: readonly ProbedDevice[],
  record: KnownLegs | null,
): ProbedDevice | null {
  if (record === null || first === undefined || !isIn(record, first)) return null;
  if (record.devices.some(({ staleSince }) => staleSince !== null)) return null;
  return others.find((device) => device.leg?.identity === null && !isIn(record, device)) ?? null;
}

/** A mirror that was made earlier of disks with the same id still starts. @throws CommandFailure */
function requireDistinctIds(devices: readonly ProbedDevice[], known: KnownLegs | null): void {
  for (const [i, one] of devices.entries()) {
    const other = devices.slice(i + 1).find((device) => haveSameId(one, device));
    if (other === undefined) continue;
    const legsOfId = known?.legs.filter((identity) => identity === one.leg?.identity).length ?? 0;
    const isLog = typeof other.content === 'object' && other.content.record !== undefined;
    if (legsOfId < (isLog ? 1 : 2)) throw sameIdRefusal(one, other);
  }
}

async function compareLegs(
  [first, ...others]: readonly ProbedDevice[],
  log: ProbedDevice | null,
  environment: MirrorEnvironment,
): Promise<Map<ProbedDevice, LegComparison>> {
  const comparisons = new Map<ProbedDevice, LegComparison>();
  if (first === undefined) return comparisons;
  for (const leg of others)
    comparisons.set(leg, leg === first ? 'copy' : await compareLeg(first, leg, log, environment));
  return comparisons;
}

/** @throws CommandFailure if the user may not read a device. */
function reportUnreadable(
  { legs, log }: MirrorDevices,
  { dryRun }: DeviceFlags,
  { error }: MirrorEnvironment,
): void {
  const all = log === null ? legs : [...legs, log];
  const unread = all.filter(({ content }) => content === 'forbidden').map(({ path }) => path);
  if (unread.length > 0) {
    const what = `you may not read ${unread.join(', ')}, so dmlogctl cannot check what would be overwritten`;
    if (dryRun !== true) throw new CommandFailure(ExitCode.NO_RIGHTS, `${what}: run this as root`);
    error(`dmlogctl: ${what}: run this as root to check\n`);
  }
  for (const device of all) {
    const then = device === log ? 'all regions are treated as out of sync' : 'the mirror starts without it';
    if (device.content === 'unreadable') error(`dmlogctl: ${device.path} cannot be read: ${then}\n`);
  }
}

/** The log device. Null: the mirror has none, or begins without it. */
async function probeLogDevice(
  { log: path, sync, clustered }: DeviceFlags,
  hasFailed: boolean,
  probe: (path: string) => Promise<ProbedDevice>,
): Promise<ProbedDevice | null> {
  if (path === undefined) return null;
  if (clustered === true) return probe(path);
  const log = path === MISSING ? null : await (hasFailed ? probe(path).catch(() => null) : probe(path));
  if (log !== null && log.content !== 'unreadable' && !(hasFailed && log.isReadOnly === true)) return log;
  if (hasFailed) return null;
  if (sync === undefined) throw unsafeStart(UNREADABLE_LOG);
  return log;
}
