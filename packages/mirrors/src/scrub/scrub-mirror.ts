import { formatBytes, SECTOR_BYTES, sleep } from '@dmlog/base';
import type { RegionBitmap } from '@dmlog/bitmap';
import { type LegReader, openLeg } from '@dmlog/block-device/internal';
import type { Connection, LogRegions } from '@dmlog/control';
import { type LiveMirror, readMirrors } from '@dmlog/device-mapper';
import {
  hasDirectReads,
  isLabelled,
  mangledName,
  mirrorNameOf,
  standInPath,
} from '@dmlog/device-mapper/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { RUNS_SHOWN, runsOf, runsText } from '../common/runs.js';
import { shellQuote } from '../common/shell-line.js';
import { parseBytes } from '../common/sizes.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { readLiveLog } from '../labels/disks.js';
import { nodeOfNumber } from '../tables/live-mirrors.js';
import { Checkpoint } from './checkpoint.js';
import { type RegionState, type ScrubReport, scrub } from './compare.js';
import {
  copyFrom,
  legNamed,
  reportRewritten,
  requireLiveLegs,
  rewriteUnreadable,
  type ScrubbedMirror,
} from './repair.js';

export const SCRUB_RATE_DEFAULT = '50M';
/** How often the progress line on a terminal is updated. */
const PROGRESS_MS = 500;

export interface ScrubFlags {
  /** Bytes a second, of each leg; `max`: as fast as it goes. */
  readonly rate: string;
  /** A leg whose data the others get where they differ. */
  readonly repair?: string;
  /** Start at the beginning, also after a scrub that was stopped. */
  readonly restart?: boolean;
  readonly json?: boolean;
}

/** `scrub`: compares the legs of a mirror while it is in use. */
export async function scrubMirror(
  name: string,
  flags: ScrubFlags,
  connection: Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  const bytesPerSecond = rateOf(flags.rate);
  const mirrors = await mirrorsNamed(name, environment);
  const source = flags.repair === undefined ? null : await legNamed(flags.repair, mirrors, environment);
  let exitCode: number = ExitCode.OK;
  const reports: object[] = [];
  for (const mirror of mirrors) {
    // The legs of a labelled mirror may differ where nothing was ever written.
    const written = mirror.labelled && (await readLiveLog(mirror.labelled)).written;
    const print = (text: string): void => void (flags.json === true || environment.out(text));
    const checkpoint = new Checkpoint(
      environment.scrubDirectory,
      mirror,
      flags.restart === true || source !== null,
    );
    const percent = Math.floor((100 * checkpoint.start) / mirror.lengthSectors);
    if (checkpoint.start > 0)
      print(`${mirror.name}: resumes at ${percent} %, where the last scrub stopped\n`);
    const compare = (regions?: RegionBitmap, from?: Checkpoint): Promise<ScrubReport> =>
      scrubOne(mirror, bytesPerSecond, connection, environment, regions, from);
    const first = await compare(written, checkpoint);
    let report = first;
    await checkpoint.close(report.isComplete);
    let repaired: RegionBitmap | null = null;
    let mendedCount = 0;
    if (source !== null && report.isComplete && report.different.count > 0) {
      print(textOf(mirror, report));
      await requireLiveLegs(mirror, report, environment);
      repaired = report.different;
      await copyFrom(source, mirror, repaired, connection, environment);
      report = await compare(repaired);
    } else if (report.isComplete)
      mendedCount = await rewriteUnreadable(mirror, report, compare, connection, environment);
    if (repaired !== null || mendedCount > 0)
      await reportRewritten(mirror, first, report, connection, environment);
    if (mendedCount > 0) print(mendedText(mirror, report, mendedCount));
    print(textOf(mirror, report, repaired));
    reports.push({ ...reportOf(mirror, report, repaired), fromSector: checkpoint.start, mendedCount });
    exitCode = worse(exitCode, scrubExitCode(report));
  }
  if (flags.json === true) environment.out(`${JSON.stringify({ mirrors: reports }, null, 2)}\n`);
  return exitCode;
}

function mendedText({ name, legs }: ScrubbedMirror, { unreadable }: ScrubReport, count: number): string {
  const disks = unreadable.map((leg) => `leg ${legs[leg]?.number}`).join(' and ');
  return `${name}: unreadable sectors in ${count} of its regions were rewritten: check the health of ${disks}\n`;
}

function rateOf(text: string): number | null {
  if (text === 'max') return null;
  const rate = parseBytes(text, '--rate');
  if (rate > 0) return rate;
  throw new CommandFailure(ExitCode.USAGE, '--rate 0 would never end: leave it out, or give --rate max');
}

async function mirrorsNamed(
  path: string,
  { dmsetup, sysfsRoot }: MirrorEnvironment,
): Promise<ScrubbedMirror[]> {
  const all = (await readMirrors(dmsetup)).map((mirror) =>
    hasDirectReads(mirror.line.log) ? { ...mirror, name: mirrorNameOf(mirror.name) } : mirror,
  );
  const found = all.filter(
    ({ name, line }) => mangledName(name) === mangledName(path) || line.log.uuid === path,
  );
  if (found.length === 0) {
    throw new CommandFailure(
      ExitCode.NO_INPUT,
      `there is no mirror ${JSON.stringify(path)}: dmsetup ls --target mirror lists them`,
    );
  }
  return found.map((mirror) => requireTwoLegs(scrubbedMirror(mirror), sysfsRoot));
}

/** In the place of a missing leg a table has a stand-in, or the other leg again. */
function requireTwoLegs(mirror: ScrubbedMirror, sysfsRoot: string): ScrubbedMirror {
  const { name, legs } = mirror;
  const real = legs.filter(({ number }) => nodeOfNumber(sysfsRoot, number) !== standInPath(name));
  if (new Set(real.map(({ number, offsetSectors }) => `${number} ${offsetSectors}`)).size > 1) return mirror;
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `${name} has only one leg, so there is nothing to compare: dmlogctl status says what to do`,
  );
}

function scrubbedMirror({ name, line, status }: LiveMirror): ScrubbedMirror {
  const { uuid, type = '', args } = line.log;
  const path = shellQuote(name);
  if (uuid === undefined) {
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} uses the kernel's own log, which does not show what is being written: dmlogctl mirror attach ${path} moves it to the daemon's`,
    );
  }
  const failed = (status?.legs ?? []).filter(({ health }) => health !== 'A');
  if (failed.length > 0) {
    const what = failed.map(({ device, health }) => `${device} is ${health}`).join(', ');
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `${name} has a failed leg (${what}), which is certain to differ: dmlogctl status says what to do; scrub it when all legs are alive`,
    );
  }
  const [count = '0', ...paths] = line.rest;
  return {
    name,
    uuid,
    lengthSectors: Number(line.lengthSectors),
    regionSectors: Number(args[type.endsWith('disk') ? 1 : 0]),
    legs: Array.from({ length: Number(count) }, (_, i) => ({
      number: paths[2 * i] as string,
      offsetSectors: Number(paths[2 * i + 1]),
    })),
    logType: type,
    ...(isLabelled(line.log) ? { labelled: line } : {}),
  };
}

async function scrubOne(
  mirror: ScrubbedMirror,
  bytesPerSecond: number | null,
  connection: Connection,
  { signal, terminal, error, openLegReader = openLeg }: MirrorEnvironment,
  regions?: RegionBitmap,
  checkpoint?: Checkpoint,
): Promise<ScrubReport> {
  const readers: LegReader[] = [];
  const fromSector = checkpoint?.start ?? 0;
  const total =
    regions === undefined ? mirror.lengthSectors - fromSector : regions.count * mirror.regionSectors;
  let shownMs = 0;
  const show = (sectors: number, equalUntil: number): void => {
    checkpoint?.advance(equalUntil);
    if (terminal === null || performance.now() - shownMs < PROGRESS_MS) return;
    shownMs = performance.now();
    error(`\r${mirror.name}: ${Math.floor((100 * sectors) / total)} % compared `);
  };
  try {
    for (const leg of mirror.legs) readers.push(await openLegReader(leg));
    const { lengthSectors, regionSectors, legs } = mirror;
    const init = { lengthSectors, regionSectors, legs: legs.length, bytesPerSecond, fromSector };
    return await scrub(regions === undefined ? init : { ...init, regions }, {
      read: (leg, sector, sectors) => (readers[leg] as LegReader).read(sector, sectors),
      regionState: (region) => regionState(connection, mirror.uuid, region),
      pause: (milliseconds) => sleep(milliseconds, { signal }),
      now: () => performance.now(),
      isOver: () => signal.aborted,
      onProgress: show,
    });
  } finally {
    if (shownMs > 0) error('\r\x1b[K');
    await Promise.allSettled(readers.map((reader) => reader.close()));
  }
}

async function regionState(connection: Connection, log: string, region: number): Promise<RegionState> {
  const params = { log, from: region, to: region + 1, cells: 1 };
  const { inSync, clean } = (await connection.request('regions', params)) as LogRegions;
  if (inSync[0] !== 1) return 'out-of-sync';
  return clean[0] === 1 ? 'quiet' : 'written';
}

function scrubExitCode({ different, outOfSync, undecided, isComplete }: ScrubReport): number {
  if (different.count > 0) return ExitCode.FOUND;
  return isComplete && outOfSync.count + undecided.count === 0 ? ExitCode.OK : ExitCode.NOT_DONE;
}

/** A difference outranks an incomplete scrub. */
const worse = (one: number, other: number): number =>
  one === ExitCode.FOUND || other === ExitCode.OK ? one : other;

function textOf(mirror: ScrubbedMirror, report: ScrubReport, repaired: RegionBitmap | null = null): string {
  const { different, outOfSync, undecided, unreadable, isComplete } = report;
  const name = shellQuote(mirror.name);
  const regions = (bits: RegionBitmap): string =>
    `${bits.count} ${bits.count === 1 ? 'region' : 'regions'} of ${formatBytes(mirror.regionSectors * SECTOR_BYTES)}`;
  const are = ({ count }: RegionBitmap): string => (count === 1 ? 'is' : 'are');
  const were = ({ count }: RegionBitmap): string => (count === 1 ? 'was' : 'were');
  const lines: string[] = [];
  if (different.count > 0) {
    lines.push(
      `the legs differ in ${regions(different)}, which the log calls equal${runsText(different, true)}`,
    );
  }
  const legs = mirror.legs.map(({ number }) => number);
  for (const leg of different.count > 0 ? unreadable : [])
    lines.push(`leg ${legs[leg]} cannot be read in some of them: the kernel log has its errors`);
  if (different.count > 0 && repaired === null) {
    lines.push(
      `find out which leg is right (its disk's errors, a check of a read-only copy), then: dmlogctl scrub ${name} --repair <that leg>; the legs are ${legs.join(', ')}`,
    );
  }
  if (outOfSync.count > 0)
    lines.push(
      `${regions(outOfSync)} ${are(outOfSync)} known to be out of sync, and ${were(outOfSync)} not compared; dmlogctl recover ${name} starts the copy`,
    );
  if (isComplete && undecided.count > 0)
    lines.push(
      `${regions(undecided)} ${were(undecided)} being written all the time, and could not be compared${runsText(undecided, true)}; try again under less load`,
    );
  if (!isComplete) lines.push('interrupted: the rest was not compared');
  if (lines.length === 0)
    lines.push(
      repaired === null ? 'all legs are equal' : `copied ${regions(repaired)}: the legs are equal now`,
    );
  return lines.map((line) => `${mirror.name}: ${line}\n`).join('');
}

function reportOf(mirror: ScrubbedMirror, report: ScrubReport, repaired: RegionBitmap | null): object {
  const { different, outOfSync, undecided, unreadable, isComplete } = report;
  const legs = mirror.legs.map(({ number }) => number);
  return {
    name: mirror.name,
    uuid: mirror.uuid,
    legs,
    complete: isComplete,
    regionBytes: mirror.regionSectors * SECTOR_BYTES,
    differentCount: different.count,
    /** First and last region of the first runs. */
    different: runsOf(different, true, RUNS_SHOWN),
    unreadableLegs: unreadable.map((leg) => legs[leg]),
    outOfSyncCount: outOfSync.count,
    undecidedCount: undecided.count,
    repairedCount: repaired?.count ?? 0,
  };
}
