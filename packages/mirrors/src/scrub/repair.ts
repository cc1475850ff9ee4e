import { errorText, POLL_MS, pollFor } from '@dmlog/base';
import { cloneBitmap, type RegionBitmap } from '@dmlog/bitmap';
import type { ReadLegPlace } from '@dmlog/block-device/internal';
import type { Connection } from '@dmlog/control';
import { missingOf } from '@dmlog/control/internal';
import type { MirrorLine } from '@dmlog/device-mapper';
import { legsIn, parseMirrorLine, reloadDevice } from '@dmlog/device-mapper';
import { withLegFirst } from '@dmlog/device-mapper/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { shellQuote } from '../common/shell-line.js';
import { probeDevice } from '../devices/block-device.js';
import { LEG_CHANGE_TIMEOUT_MS, unlessOlderDaemon } from '../environment/daemon-requests.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { nodeOfNumber } from '../tables/live-mirrors.js';
import { readMirror } from '../tables/live-table.js';
import { requireNotLvm } from '../tables/lvm-mirrors.js';
import { requireResyncs } from '../tables/named-logs.js';
import type { ScrubReport } from './compare.js';

/** What the daemon takes in one request. */
const RUNS_PER_REQUEST = 1024;
const REGIONS_PER_REQUEST = 1 << 20;
/** The message to the group has a 32-bit word for each region. */
const SHARED_REGIONS_PER_REQUEST = 1 << 16;

/**
 * `major:minor` of the leg that the operator has named, by path or number. @throws CommandFailure if it is
 * not a leg of each mirror, or the mirror is clustered without a log device.
 */
export async function legNamed(
  argument: string,
  mirrors: readonly ScrubbedMirror[],
  environment: MirrorEnvironment,
): Promise<string> {
  const { number } = await probeDevice(argument, environment);
  for (const { name, legs, logType } of mirrors) {
    if (!legs.some((leg) => leg.number === number)) {
      const nodes = new Set(legs.map((leg) => nodeOfNumber(environment.sysfsRoot, leg.number) ?? leg.number));
      throw new CommandFailure(
        ExitCode.USAGE,
        `${argument} (${number}) is not a leg of ${name}: its legs are ${[...nodes].join(', ')}; nothing was changed`,
      );
    }
    // LVM's next table has its own first leg again, also in the middle of the copy.
    if (legs[0]?.number !== number) await requireNotLvm(name, 'source', environment);
    if (logType.startsWith('clustered') && !logType.endsWith('disk')) {
      throw new CommandFailure(
        ExitCode.USAGE,
        `${name} is clustered, and no log device keeps its legs in one order on all nodes: remove it everywhere, and make it again with ${argument} first and --sync sync; nothing was changed`,
      );
    }
  }
  return number;
}

/**
 * An idle mirror does not notice a dead leg. A repair cannot help it, and would leave only the source complete.
 *
 * @throws CommandFailure if the scrub has met such a leg.
 */
export async function requireLiveLegs(
  { name, legs }: ScrubbedMirror,
  { unreadableRegions }: ScrubReport,
  { isLegReadable }: MirrorEnvironment,
): Promise<void> {
  for (const [at, { number, offsetSectors }] of legs.entries()) {
    // The probe alone may have met a bad sector.
    const failsWidely = (unreadableRegions.get(at)?.count ?? 0) > 1;
    if (failsWidely && (await isLegReadable?.({ device: number, offsetSectors })) === false)
      throw new CommandFailure(
        ExitCode.NOT_DONE,
        `leg ${number} of ${name} has failed: repair or replace it, then scrub again; nothing was copied`,
      );
  }
}

/**
 * Has the kernel copy these regions from one leg to all others, while the mirror is in use. The kernel copies
 * from the first leg of the table. So the source leg is put first before any region is made dirty.
 */
export async function copyFrom(
  leg: string,
  { name, uuid, labelled }: ScrubbedMirror,
  regions: RegionBitmap,
  connection: Connection,
  environment: MirrorEnvironment,
): Promise<void> {
  const { logs, changesLegs } = (await connection.status()).status;
  const live = logs.find((one) => one.uuid === uuid && one.state === 'live');
  // What is out of sync is copied from the first leg, too, and only the one that is first now has it.
  if (live === undefined || live.inSyncCount < live.regionCount) {
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `${name} is not in sync: wait until it is (dmlogctl wait ${shellQuote(name)}), then repair it; nothing was copied`,
    );
  }
  if (live.cluster !== undefined || (labelled !== undefined && changesLegs === true)) {
    // The daemon reloads the table, in a cluster on all nodes.
    await connection.request('legs', { log: uuid, first: leg }, LEG_CHANGE_TIMEOUT_MS);
    for (const runs of requestsFor(regions, SHARED_REGIONS_PER_REQUEST))
      await connection.request('distrust', { log: uuid, regions: runs, source: leg }, LEG_CHANGE_TIMEOUT_MS);
    return untilCopied(uuid, connection, environment);
  }
  const reload = () => withLockedTables(environment, () => reloadWithSource(leg, name, uuid, environment));
  // An earlier run of this command may have changed the order.
  const { lines } = await readMirror(name, environment);
  const [first] = legsIn(lines.find((line) => parseMirrorLine(line)?.log.uuid === uuid) ?? '');
  if (first?.device !== leg) await reload();
  for (const runs of requestsFor(regions)) await connection.request('distrust', { log: uuid, regions: runs });
  // The same order of legs: the new table's log copies what is dirty.
  await reload();
  return untilCopied(uuid, connection, environment);
}

/**
 * Copies the regions in which only unreadable blocks differ, from a leg that can be read. Those that are equal
 * then leave the report's differences. Returns their count.
 */
export async function rewriteUnreadable(
  mirror: ScrubbedMirror,
  report: ScrubReport,
  compare: (regions: RegionBitmap) => Promise<ScrubReport>,
  connection: Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  const { mendable, different } = report;
  const before = different.count;
  for (const [leg, regions] of mendable) {
    try {
      await requireLiveLegs(mirror, report, environment);
      const source = await legNamed(mirror.legs[leg]?.number ?? '', [mirror], environment);
      await copyFrom(source, mirror, regions, connection, environment);
    } catch (error) {
      environment.error(`dmlogctl: unreadable sectors were not rewritten: ${errorText(error)}\n`);
      continue;
    }
    const after = await compare(regions);
    if (!after.isComplete) break;
    different.andNot(equalAmong(regions, after));
  }
  return before - different.count;
}

/**
 * Has the daemon count the regions that a leg could not read `before`, and that are equal `after` a repair. An older
 * daemon counts nothing.
 */
export async function reportRewritten(
  { uuid, legs, regionSectors }: ScrubbedMirror,
  before: ScrubReport,
  after: ScrubReport,
  connection: Connection,
  environment: MirrorEnvironment,
): Promise<void> {
  const warn = (error: unknown): void =>
    environment.error(`dmlogctl: the daemon has not counted the rewritten sectors: ${errorText(error)}\n`);
  for (const [at, unreadable] of after.isComplete ? before.unreadableRegions : []) {
    const sectors = equalAmong(unreadable, after).count * regionSectors;
    const params = { log: uuid, leg: legs[at]?.number, sectors };
    if (sectors > 0) await connection.request('rewritten', params).catch(unlessOlderDaemon).catch(warn);
  }
}

/** Those of the compared `regions` that the report shows as equal. */
function equalAmong(regions: RegionBitmap, { different, undecided, outOfSync }: ScrubReport): RegionBitmap {
  const equal = cloneBitmap(regions);
  for (const open of [different, undecided, outOfSync]) equal.andNot(open);
  return equal;
}

async function untilCopied(
  uuid: string,
  connection: Connection,
  environment: MirrorEnvironment,
): Promise<void> {
  const { signal } = environment;
  const isCopied = async (): Promise<boolean | undefined> => {
    if (signal.aborted) return false;
    const { logs } = (await connection.status()).status;
    const log = logs.find((one) => one.uuid === uuid && one.state === 'live');
    if (log !== undefined && log.inSyncCount === log.regionCount) return true;
    requireResyncs(log === undefined ? [] : [log]);
    const missing = log === undefined ? [] : missingOf(log);
    if (missing.length > 0 && log?.legs?.length === missing.length + 1)
      throw new CommandFailure(
        ExitCode.NOT_DONE,
        `leg ${missing.map(({ name }) => name).join(' and ')} has failed, so no leg is left to copy to: see dmlogctl status`,
      );
    return undefined;
  };
  if (!(await pollFor(isCopied, Number.POSITIVE_INFINITY, { pollMs: POLL_MS.progress, signal })))
    throw new CommandFailure(ExitCode.NOT_DONE, 'interrupted: the copy continues');
}

/** Runs of regions, first and last of each, as many as one request may have. */
function* requestsFor(
  regions: RegionBitmap,
  regionsMax = REGIONS_PER_REQUEST,
): Generator<[number, number][]> {
  let runs: [number, number][] = [];
  let room = regionsMax;
  for (let from = regions.nextOne(0); from >= 0; ) {
    const end = regions.nextZero(from);
    const to = Math.min(end < 0 ? regions.regionCount : end, from + room);
    runs.push([from, to - 1]);
    room -= to - from;
    if (room === 0 || runs.length === RUNS_PER_REQUEST) {
      yield runs;
      runs = [];
      room = regionsMax;
    }
    from = to < regions.regionCount ? regions.nextOne(to) : -1;
  }
  if (runs.length > 0) yield runs;
}

async function reloadWithSource(
  leg: string,
  name: string,
  uuid: string,
  environment: MirrorEnvironment,
): Promise<void> {
  const device = await readMirror(name, environment);
  const isDone = await reloadDevice(environment.dmsetup, device, (lines) =>
    lines.map((line) => {
      if (parseMirrorLine(line)?.log.uuid !== uuid) return line;
      const at = legsIn(line).findIndex(({ device }) => device === leg);
      if (at >= 0) return withLegFirst(line, at);
      throw new CommandFailure(ExitCode.NOT_DONE, `${leg} is no longer a leg of ${name}`);
    }),
  );
  if (isDone) return;
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `${name} is suspended, or has an inactive table (dmsetup info ${shellQuote(device.name)}): another command may be changing it; nothing was copied`,
  );
}

/** A mirror with a log of the daemon, as it is scrubbed. */
export interface ScrubbedMirror {
  readonly name: string;
  readonly uuid: string;
  readonly lengthSectors: number;
  readonly regionSectors: number;
  readonly legs: readonly ReadLegPlace[];
  /** As the table names it: `disk`, `clustered-core`. */
  readonly logType: string;
  /** Its line, if it is labelled. */
  readonly labelled?: MirrorLine;
}
