import { createHash, randomUUID } from 'node:crypto';
import { LOG_IN_MEMORY, UNREADABLE_LOG } from '@dmlog/daemon';
import {
  dropStandIn,
  formatMirrorLine,
  makeStandIn,
  mangledName,
  parseLines,
  parseMirrorLine,
  standInCommand,
  standInPath,
  type TableLog,
} from '@dmlog/device-mapper';
import { completeLegFirst, unsafeStart } from '../complete-leg.js';
import type { Connection } from '../connection.js';
import type { Environment } from '../environment.js';
import { CommandFailure, ExitCode } from '../exit-codes.js';
import { knowledgeOf } from '../known-legs.js';
import {
  legThatLogMistakes,
  requireApart,
  requireCopies,
  requireName,
  requireNothingLost,
  requireShortArguments,
  requireUuid,
  requireWord,
} from '../mirror-checks.js';
import { refusalOf } from '../refusal.js';
import { requireAdmitted, requireGuard, sharedLegs } from '../shared-start.js';
import { commandLine } from '../shell-line.js';
import { parseBytes } from '../sizes.js';
import type { TypedDevice } from '../typed-device.js';

const SECTOR_BYTES = 512;
/** What the kernel's tools choose. */
export const REGION_SIZE_DEFAULT = '512K';

export interface DryRun {
  /** Print the commands and change nothing. */
  readonly dryRun?: boolean;
}

export interface CreateFlags extends DryRun {
  readonly leg: readonly string[];
  /** Absent: a log in memory. */
  readonly log?: string;
  readonly regionSize: string;
  readonly uuid?: string;
  readonly size?: string;
  readonly sync?: 'sync' | 'nosync';
  readonly clustered?: boolean;
  readonly integratedFlush?: boolean;
  readonly handleErrors: boolean;
  /** The mirror has more legs, which are not there. */
  readonly lacksLeg?: boolean;
  /** Overwrite existing data on the devices. */
  readonly force?: boolean;
}

/** In the place of a leg or of the log device: the mirror begins without it. */
export const MISSING = 'missing';

/** `mirror create`: the table that current LVM can no longer make. */
export async function createMirror(
  name: string,
  typed: CreateFlags,
  connection: () => Connection,
  environment: Environment,
): Promise<number> {
  requireName(name);
  if (typed.leg.length < 2)
    throw new CommandFailure(ExitCode.USAGE, 'a mirror has at least two legs: give --leg twice');
  const flags = { ...typed, leg: typed.leg.filter((leg) => leg !== MISSING) };
  if (flags.leg.length < typed.leg.length && !(flags.leg.length === 1 && typed.leg.length === 2))
    throw new CommandFailure(ExitCode.USAGE, `"${MISSING}" takes the place of one of two legs`);
  if (flags.uuid !== undefined) requireUuid(flags.uuid);
  const regionSectors = regionSectorsOf(flags.regionSize);
  const devices = await lookAt(name, flags, environment);
  const isAlone = devices.legs.length === 1;
  const lengthSectors = await lengthOf(flags, devices.legs, environment);
  if (lengthSectors < regionSectors) {
    throw new CommandFailure(
      ExitCode.USAGE,
      `the mirror has ${lengthSectors * SECTOR_BYTES} bytes, less than a region (${flags.regionSize})`,
    );
  }
  // The nodes of a cluster have to give the same arguments, and another node may be copying already.
  const mistaken = flags.sync === undefined && flags.clustered !== true ? devices.mistaken : undefined;
  const sync = mistaken === undefined ? flags.sync : 'sync';
  const log = logOf(name, { ...flags, ...(sync === undefined ? {} : { sync }) }, regionSectors, devices.log);
  const line = {
    start: '0',
    lengthSectors: String(lengthSectors),
    log,
    rest: [
      String(Math.max(2, devices.legs.length)),
      ...devices.legs.flatMap((leg) => [leg.word, '0']),
      // Every write fails on the missing one.
      ...(isAlone ? [standInPath(name), '0'] : flags.handleErrors ? ['1', 'handle_errors'] : []),
    ],
  };
  requireShortArguments(line);
  const command = ['create', name, '--table', formatMirrorLine(line)];
  const lacksLog = devices.log?.word === standInPath(logName(name));
  const standIns = [...(isAlone ? [name] : []), ...(lacksLog ? [logName(name)] : [])];
  if (flags.dryRun === true) {
    for (const absent of standIns) environment.out(commandLine(standInCommand(absent, lengthSectors)));
    environment.out(commandLine(command));
    return ExitCode.OK;
  }
  const repeatsLeg = new Set(devices.legs.map(({ word }) => word)).size < devices.legs.length;
  if (devices.isShared === true && repeatsLeg) await requireGuard(name, connection());
  for (const absent of standIns) await makeStandIn(environment.dmsetup, absent, lengthSectors);
  try {
    await change(environment, command, { connection, uuids: [log.uuid ?? ''] });
  } finally {
    for (const absent of standIns) await dropStandIn(environment.dmsetup, absent);
  }
  if (devices.isShared === true) await requireAdmitted(name, environment);
  if (mistaken !== undefined)
    environment.out(
      `${mistaken} is no copy of the first leg, whatever the log says: all regions are copied\n`,
    );
  return ExitCode.OK;
}

function regionSectorsOf(text: string): number {
  const sectors = parseBytes(text, '--region-size') / SECTOR_BYTES;
  if (Number.isInteger(Math.log2(sectors)) && sectors >= 2) return sectors;
  throw new CommandFailure(ExitCode.USAGE, `--region-size ${text}: a power of two of at least 1K`);
}

/** A device's word in the table, and its size where that is known. */
interface Place {
  readonly word: string;
  readonly sizeBytes?: number;
}

interface Places {
  readonly legs: readonly Place[];
  readonly log: Place | null;
  /** A leg that the log takes for a copy of the first one, and that is none. */
  readonly mistaken?: string;
  /** The legs are those that the log device of a clustered mirror names. */
  readonly isShared?: boolean;
}

/** Looks at all devices, and refuses those that cannot be, or hold what would be lost. */
async function lookAt(name: string, flags: CreateFlags, environment: Environment): Promise<Places> {
  const { lookAtDevice, error } = environment;
  const words = [...flags.leg, ...(flags.log === undefined ? [] : [flags.log])];
  for (const [i, word] of words.entries())
    if (word === '' || lookAtDevice === undefined)
      requireWord(word, i < flags.leg.length ? '--leg' : '--log');
  const split = <T>(all: readonly T[]): { legs: readonly T[]; log: T | null } => ({
    legs: all.slice(0, flags.leg.length),
    log: all[flags.leg.length] ?? null,
  });
  if (lookAtDevice === undefined) return split(words.map((word) => ({ word })));
  const found: TypedDevice[] = [];
  for (const word of flags.leg) found.push(await lookAtDevice(word));
  const mirror = { name, uuid: flags.uuid };
  const { note } = await knowledgeOf(mirror, found, null, environment);
  const hasLogFailed = note?.failedLog !== undefined && flags.clustered !== true;
  const log = await lookAtLog(flags, hasLogFailed, lookAtDevice);
  if (log !== null) found.push(log);
  const typed = split(found);
  requireApart(typed);
  const isTold = flags.sync !== undefined || flags.clustered === true;
  const lacksLeg = flags.lacksLeg === true || flags.leg.length === 1;
  const shared = flags.clustered === true && flags.sync === undefined ? sharedLegs(typed, lacksLeg) : null;
  const devices = {
    ...typed,
    legs: isTold
      ? (shared ?? typed.legs)
      : completeLegFirst(typed.legs, await knowledgeOf(mirror, typed.legs, log, environment)),
  };
  if (shared === null && devices.legs[0] !== typed.legs[0])
    error(`dmlogctl: ${devices.legs[0]?.word} comes first: the other legs lack data\n`);
  const unread = found.filter(({ content }) => content === 'forbidden').map(({ word }) => word);
  if (unread.length > 0) {
    const what = `you may not read ${unread.join(', ')}, so nobody knows what would be overwritten`;
    if (flags.dryRun !== true) throw new CommandFailure(ExitCode.NO_RIGHTS, `${what}: run this as root`);
    error(`dmlogctl: ${what}: as root, this command would look\n`);
  }
  for (const [i, { word, content }] of found.entries()) {
    const then = i < flags.leg.length ? 'the mirror begins without it' : 'nothing is taken to be in sync';
    if (content === 'unreadable') error(`dmlogctl: ${word} cannot be read: ${then}\n`);
  }
  if (flags.force !== true) {
    requireNothingLost(devices);
    if (flags.sync === 'nosync') requireCopies(devices);
  }
  const mistaken = legThatLogMistakes(devices)?.word;
  if (log === null && flags.log !== undefined)
    error(`dmlogctl: ${name} begins without its log device: ${LOG_IN_MEMORY}\n`);
  // The daemon finds the stand-in dead, and notes that the mirror's log is outdated.
  const standIn = flags.log === MISSING && !hasLogFailed ? { word: standInPath(logName(name)) } : null;
  const places = { legs: devices.legs.map(placeOf), log: log === null ? standIn : placeOf(log) };
  return { ...places, isShared: shared !== null, ...(mistaken === undefined ? {} : { mistaken }) };
}

const logName = (mirror: string): string => `${mirror}-log`;

/** The log device. Null: the mirror has none, or begins without it. */
async function lookAtLog(
  { log: word, sync, clustered }: CreateFlags,
  hasFailed: boolean,
  look: (word: string) => Promise<TypedDevice>,
): Promise<TypedDevice | null> {
  if (word === undefined) return null;
  if (clustered === true) return look(word);
  const log = word === MISSING ? null : await (hasFailed ? look(word).catch(() => null) : look(word));
  if (log !== null && log.content !== 'unreadable') return log;
  if (hasFailed) return null;
  if (sync === undefined) throw unsafeStart(UNREADABLE_LOG);
  return log;
}

/**
 * The kernel splits tables at spaces and treats a backslash as an escape. A path with either is replaced by
 * the device number. So is a relative path, which the daemon would resolve differently.
 */
function placeOf({ word, number, sizeBytes }: TypedDevice): Place {
  return { word: /[\s\\]/.test(word) || !/^(\/|\d+:\d+$)/.test(word) ? number : word, sizeBytes };
}

async function lengthOf(
  { size }: CreateFlags,
  legs: readonly Place[],
  { deviceBytes }: Environment,
): Promise<number> {
  const wanted = size === undefined ? null : parseBytes(size, '--size');
  const known = legs.flatMap(({ sizeBytes }) => (sizeBytes === undefined ? [] : [sizeBytes]));
  if (wanted !== null && known.length === 0) return Math.floor(wanted / SECTOR_BYTES);
  const sizes = known.length > 0 ? known : await Promise.all(legs.map(({ word }) => deviceBytes(word)));
  const smallest = Math.min(...sizes);
  if (wanted !== null && wanted > smallest) {
    throw new CommandFailure(
      ExitCode.USAGE,
      `--size ${size} is ${wanted} bytes, and the smallest leg has ${smallest}: without --size the mirror gets all of it`,
    );
  }
  return Math.floor((wanted ?? smallest) / SECTOR_BYTES);
}

function logOf(name: string, flags: CreateFlags, regionSectors: number, device: Place | null): TableLog {
  const kind = device === null ? 'core' : 'disk';
  const isClustered = flags.clustered === true;
  return {
    kind: 'userspace',
    uuid: flags.uuid ?? (isClustered ? clusteredUuid(name) : randomUUID()),
    integratedFlush: flags.integratedFlush === true,
    type: isClustered ? `clustered-${kind}` : kind,
    args: [
      ...(device === null ? [] : [device.word]),
      String(regionSectors),
      ...(flags.sync === undefined ? [] : [flags.sync]),
    ],
  };
}

/**
 * Derives the uuid from the mirror's name alone, so it is the same on all nodes. Nodes find each other by the
 * uuid. With two uuids they would write the same disks unaware of each other. The group itself reports a
 * mismatch of size or region size.
 */
function clusteredUuid(name: string): string {
  const hex = createHash('sha256')
    .update(`dmlog clustered mirror ${mangledName(name)}`)
    .digest('hex');
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20, 32)].join(
    '-',
  );
}

/** `mirror remove`. */
export async function removeMirror(name: string, flags: DryRun, environment: Environment): Promise<number> {
  const lines = parseLines(await tableOf(environment, name));
  if (!lines.some((line) => parseMirrorLine(line) !== null)) throw noMirror(name, lines);
  const command = ['remove', name];
  if (flags.dryRun === true) environment.out(commandLine(command));
  else await change(environment, command);
  return ExitCode.OK;
}

/** What `dmsetup table` says of the device. @throws CommandFailure where there is none. */
export async function tableOf({ dmsetup }: Environment, name: string): Promise<string> {
  requireName(name);
  try {
    return await dmsetup(['table', name]);
  } catch (cause) {
    throw new CommandFailure(
      ExitCode.NO_INPUT,
      `there is no device ${name}, or it cannot be asked; nothing was changed: ${(cause as Error).message}`,
      { cause },
    );
  }
}

export function noMirror(name: string, lines: readonly string[]): CommandFailure {
  const table = JSON.stringify(lines.join('\n'));
  return new CommandFailure(ExitCode.NO_INPUT, `${name} is no mirror: its table is ${table}`);
}

/** The logs that a command makes, and the daemon that may refuse them. */
export interface NewLogs {
  readonly connection: () => Connection;
  readonly uuids: readonly string[];
}

/** Runs dmsetup; where it fails, the daemon's reason stands in the message. */
async function change({ dmsetup }: Environment, args: readonly string[], logs?: NewLogs): Promise<void> {
  const sinceMs = Date.now();
  try {
    await dmsetup(args);
  } catch (cause) {
    throw await explained(cause as Error, sinceMs, logs);
  }
}

/** Adds the reason to a failure of dmsetup, if the reason can be found. */
export async function explained(cause: Error, sinceMs: number, logs?: NewLogs): Promise<CommandFailure> {
  return new CommandFailure(ExitCode.SYSTEM, await explanation(cause.message, sinceMs, logs), { cause });
}

async function explanation(message: string, sinceMs: number, logs?: NewLogs): Promise<string> {
  if (/resource busy/i.test(message)) {
    return /create ioctl/.test(message)
      ? `${message}; there is a device of this name already (dmsetup ls)`
      : `${message}; it is in use: unmount it, or stop what has it open (lsof)`;
  }
  const reason = logs === undefined ? null : await refusalOf(logs.connection(), logs.uuids, sinceMs);
  if (reason === null) return `${message}; the kernel's log (dmesg) and the daemon's say why`;
  return `${reason}. dmsetup said: ${message} (dmesg has the kernel's words)`;
}
