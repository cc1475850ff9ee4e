import { existsSync } from 'node:fs';
import { basename } from 'node:path';
import { linkOf, textIn, withTimeout } from '@dmlog/base';
import type { DaemonStatus, DeclaredMirror, LogStatus } from '@dmlog/control';
import { knowsRegions } from '@dmlog/control/internal';
import {
  formatMirrorLine,
  type LegHealth,
  type LiveMirror,
  type LogHealth,
  legsIn,
  readMirrors,
} from '@dmlog/device-mapper';
import {
  acknowledgesWithout,
  LEG_HEALTH_TEXTS,
  mirrorNameOf,
  standInPath,
} from '@dmlog/device-mapper/internal';
import { CommandFailure } from '../common/failure.js';
import { shellQuote } from '../common/shell-line.js';
import { DeclaredMirrors } from '../declarations/declared-mirrors.js';
import { MIRRORS_DIRECTORY } from '../declarations/files.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { dmsetupExitCode } from './live-table.js';

/** A leg as the kernel sees it. */
export interface LegView {
  /** `major:minor` */
  readonly device: string;
  /** Its node: `/dev/sdb`; null where sysfs does not show it. */
  readonly path: string | null;
  readonly health: LegHealth;
}

/** A mirror of this machine whose log a daemon keeps. */
export interface MirrorView {
  /** The device's name, as dmsetup prints it. */
  readonly name: string;
  readonly uuid: string;
  readonly legs: readonly LegView[];
  /** Whether writes that a leg failed wait in the kernel, unacknowledged. */
  readonly holdsWrites: boolean;
  /** The table has a stand-in for a leg, or names a leg twice. */
  readonly lacksLeg: boolean;
  /** The kernel's view of the log. Null: its table was removed between two calls of dmsetup. */
  readonly log: LogHealth | null;
}

/** dmsetup waits in the kernel while a log is not answered, and no signal ends that wait. */
export const KERNEL_MS_MAX = 15_000;

/** The answer of dmsetup. Rejects if it takes longer than {@link KERNEL_MS_MAX}. */
export async function withKernelTimeout<T extends object | string>(asked: Promise<T>): Promise<T> {
  const answer = await withTimeout(asked, KERNEL_MS_MAX);
  if (answer === undefined) throw new Error(`dmsetup has not answered in ${KERNEL_MS_MAX / 1000} s`);
  return answer;
}

/**
 * A live log that knows no regions does not answer the request for the sync count, so `dmsetup status` would
 * wait.
 */
export const blocksStatus = (log: LogStatus): boolean =>
  log.state === 'live' && !knowsRegions(log) && log.cluster?.refusal === null;

/**
 * The mirrors with logs of a daemon. Rejects if dmsetup fails or would hang.
 *
 * @param logs all logs of the daemon.
 */
export async function readMirrorViews(
  { dmsetup, sysfsRoot }: Pick<MirrorEnvironment, 'dmsetup' | 'sysfsRoot'>,
  logs: readonly LogStatus[],
): Promise<MirrorView[]> {
  const silent = logs.find(blocksStatus);
  if (silent !== undefined) throw new Error(`${silent.dmName ?? silent.uuid} waits for its cluster`);
  return (await withKernelTimeout(readMirrors(dmsetup))).flatMap((mirror) => viewOf(mirror, sysfsRoot));
}

/**
 * The same for commands that show a daemon's status. Null: the kernel waits for a log, or has no part in this
 * daemon's logs, as in the demo. Rejects if dmsetup fails.
 */
export async function mirrorsToShow(
  environment: Pick<MirrorEnvironment, 'dmsetup' | 'sysfsRoot'>,
  { logs, transport }: DaemonStatus,
): Promise<MirrorView[] | null> {
  if (logs.length === 0) return [];
  try {
    return await readMirrorViews(environment, logs);
  } catch (cause) {
    const hasMapper = existsSync(`${environment.sysfsRoot}/class/misc/device-mapper`);
    const hasFailed = /^ERR_DMSETUP/.test(String((cause as NodeJS.ErrnoException).code));
    if (!hasFailed || !hasMapper || transport['name'] === 'loopback') return null;
    throw legsUnknown(cause as Error);
  }
}

/** The failure of a command that dmsetup has not answered. */
export function legsUnknown(cause: Error, prefix = ''): CommandFailure {
  const message = `${prefix}the kernel does not report the state of the legs: ${cause.message}`;
  return new CommandFailure(dmsetupExitCode(cause), message, { cause });
}

/** Which declared mirrors are up now. The daemon's status may be some seconds old, and older daemons have none. */
export function readDeclaredMirrors({
  mirrorsDirectory = MIRRORS_DIRECTORY,
  sysfsRoot,
}: MirrorEnvironment): Promise<DeclaredMirror[]> {
  return new DeclaredMirrors(mirrorsDirectory, sysfsRoot).look();
}

function viewOf({ name: device, line, status }: LiveMirror, sysfsRoot: string): MirrorView[] {
  const name = mirrorNameOf(device);
  const { uuid } = line.log;
  if (uuid === undefined) return [];
  // The stand-in for a missing leg fails all I/O, so it is left out. The daemon reports the missing leg
  // itself.
  const legs = (status?.legs ?? [])
    .map((leg) => ({ ...leg, path: nodeOfNumber(sysfsRoot, leg.device) }))
    .filter(({ path }) => path !== standInPath(name));
  const places = legsIn(formatMirrorLine(line)).map(
    ({ device, offsetSectors }) => `${device} ${offsetSectors}`,
  );
  const lacksLeg = legs.length < (status?.legs.length ?? 0) || new Set(places).size < places.length;
  return [{ name, uuid, legs, holdsWrites: !acknowledgesWithout(line), lacksLeg, log: status?.log ?? null }];
}

/** `/dev/sdb` or `/dev/mapper/leg` of a device number. */
export function nodeOfNumber(sysfsRoot: string, device: string): string | null {
  const directory = `${sysfsRoot}/dev/block/${device}`;
  const link = linkOf(directory);
  if (link === null) return null;
  const mapped = textIn(`${directory}/dm/name`);
  return mapped === '' ? `/dev/${basename(link).replaceAll('!', '/')}` : `/dev/mapper/${mapped}`;
}

export const failedLegs = ({ legs }: MirrorView): LegView[] => legs.filter(({ health }) => health !== 'A');

/** What the kernel's letters mean for a mirror, and what to do; null where all its legs are alive. */
export function legTrouble(mirror: MirrorView): { readonly what: string; readonly advice: string } | null {
  const failed = failedLegs(mirror);
  if (failed.length === 0) return null;
  const legs = failed.map(({ device, path, health }) => {
    const name = path === null ? device : `${path} (${device})`;
    return `leg ${name} is ${health}: ${LEG_HEALTH_TEXTS[health] ?? 'failed'}`;
  });
  const lost = failed.some(({ health }) => health === 'D' || health === 'F');
  const then = !lost
    ? ''
    : mirror.holdsWrites
      ? '; the affected writes wait in the kernel'
      : '; writes continue without it';
  return {
    what: `${mirror.name}: ${legs.join(', ')}${then}`,
    advice: `repair the leg, then: dmlogctl recover ${shellQuote(mirror.name)}`,
  };
}
