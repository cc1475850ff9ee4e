/** Checks the arguments for a new mirror before anything is written. Pure. */

import type { MirrorLine } from '@dmlog/device-mapper';
import { LOG_ARGUMENT_BYTES_MAX, logArguments } from '@dmlog/device-mapper/internal';
import { CommandFailure, creationRefusal, ExitCode } from '../common/failure.js';
import { inUse, type ProbedDevice } from '../devices/block-device.js';
import {
  contentOn,
  haveSameSignature,
  type LegComparison,
  showsSignature,
  signaturesOf,
} from './leg-comparison.js';

/** DM_UUID_LEN without its NUL (linux/dm-ioctl.h). */
const UUID_BYTES_MAX = 128;

/**
 * Checks an argument of a table. The kernel splits tables at spaces and treats a backslash as an escape.
 *
 * @throws CommandFailure
 */
export function requireTableArgument(argument: string, what: string): void {
  if (argument === '') throw creationRefusal(`${what} is empty: is a variable in your script unset?`);
  if (/[\s\\\0]/.test(argument))
    throw creationRefusal(
      `${what} ${JSON.stringify(argument)}: a table cannot contain spaces or backslashes`,
    );
}

/** @throws CommandFailure */
export function requireUuid(uuid: string): void {
  requireTableArgument(uuid, '--uuid');
  const bytes = Buffer.byteLength(uuid);
  if (bytes > UUID_BYTES_MAX)
    throw creationRefusal(`--uuid has ${bytes} bytes, the kernel allows ${UUID_BYTES_MAX}`);
}

/**
 * @throws CommandFailure if the log's arguments are too long for a reconnect. All I/O would then hang after a
 *   restart of the daemon.
 */
export function requireShortArguments(line: Pick<MirrorLine, 'lengthSectors' | 'log'>): void {
  if (line.log.kind !== 'userspace') return;
  const text = logArguments(line);
  const bytes = Buffer.byteLength(text);
  if (bytes <= LOG_ARGUMENT_BYTES_MAX) return;
  throw creationRefusal(
    `the log's arguments have ${bytes} bytes, the kernel can send ${LOG_ARGUMENT_BYTES_MAX}: name the log device by a shorter path, or by its number (lsblk -o NAME,MAJ:MIN)`,
  );
}

/** The devices of a mirror that is to be made. */
export interface MirrorDevices {
  /** The first one holds the data. */
  readonly legs: readonly ProbedDevice[];
  readonly log: ProbedDevice | null;
  /** How each further leg compares with the first leg. Absent: only signatures are compared. */
  readonly comparisons?: ReadonlyMap<ProbedDevice, LegComparison>;
  /** The log names all these legs. */
  readonly wereLegs?: boolean;
}

/**
 * @throws CommandFailure if a device has two roles, or lies on another of the devices. No flag allows that.
 */
export function requireNoOverlap({ legs, log }: MirrorDevices, roles: readonly string[] = []): void {
  const all = [
    ...legs.map((device, i) => ({ device, role: roles[i] ?? `leg ${i + 1}` })),
    ...(log === null ? [] : [{ device: log, role: 'the log' }]),
  ];
  for (const [i, one] of all.entries()) {
    for (const other of all.slice(i + 1)) {
      const places = `${one.role} (${one.device.path}) and ${other.role} (${other.device.path})`;
      if (one.device.number === other.device.number)
        throw creationRefusal(
          `${places} are the same device, ${one.device.number}: each needs its own device`,
        );
      const isShared =
        one.device.below.includes(other.device.number) || other.device.below.includes(one.device.number);
      if (isShared) throw creationRefusal(`${places} overlap: one lies on the other`);
    }
  }
}

const holdsLog = (device: ProbedDevice | null | undefined): boolean => contentOn(device).isLog;
const namesOf = (device: ProbedDevice | null | undefined): string[] => [
  ...new Set(signaturesOf(device).map(({ what }) => what)),
];

/**
 * Whether this leg is a copy of the first leg, as the legs of an earlier mirror are. A failing leg counts as
 * a copy: the mirror has to come up without it, and nothing can be copied from it.
 */
function isCopy({ legs: [first], comparisons, wereLegs }: MirrorDevices, leg: ProbedDevice): boolean {
  if (first === undefined || first.content === 'unreadable' || leg.content === 'unreadable') return true;
  const found = comparisons?.get(leg) ?? 'unknown';
  if (found !== 'unknown') return found === 'copy';
  if (haveSameSignature(first, leg)) return true;
  const isOnlyUnexamined =
    [first, leg].flatMap(signaturesOf).length > 0 && ![first, leg].some(showsSignature);
  if (wereLegs === true && isOnlyUnexamined) return true;
  // After a crash the legs may differ at their ends. Then only the log vouches for a format without an id.
  const hasNoId = [first, leg].flatMap(signaturesOf).every(({ id }) => id === '');
  return (
    wereLegs === true && hasNoId && namesOf(first).length > 0 && namesOf(first).join() === namesOf(leg).join()
  );
}

/**
 * Finds a leg that is not a copy of the first leg. Null if there is none, or if that cannot be determined.
 */
function legThatDiffers(devices: MirrorDevices): ProbedDevice | null {
  const [first, ...others] = devices.legs;
  const isComparable = (leg: ProbedDevice): boolean =>
    signaturesOf(first).length + signaturesOf(leg).length > 0 ||
    (devices.comparisons?.get(leg) ?? 'unknown') !== 'unknown';
  return others.find((leg) => isComparable(leg) && !isCopy(devices, leg)) ?? null;
}

/**
 * Finds a leg that is not a copy of the first leg, although the image may call them equal. Such an image was
 * written for other legs.
 */
export const legWronglyInSync = (devices: MirrorDevices): ProbedDevice | null =>
  holdsLog(devices.log) ? legThatDiffers(devices) : null;

/**
 * Checks the claim of `nosync`.
 *
 * @throws CommandFailure if a leg is visibly not a copy. The kernel would never copy it.
 */
export function requireCopies(devices: MirrorDevices): void {
  const leg = legThatDiffers(devices);
  if (leg === null) return;
  throw creationRefusal(
    `leg ${leg.path} is not a copy of the first leg, and with --sync nosync it would never become one: leave that out, or give --force`,
  );
}

/** What a mirror would destroy on its devices, one sentence each. Empty: nothing. */
function whatIsLost(devices: MirrorDevices): string[] {
  const { legs, log, comparisons } = devices;
  const [first, ...others] = legs;
  const lost = [...legs, ...(log === null ? [] : [log])].flatMap(({ path, holders }) =>
    holders.length === 0 ? [] : [`${path} is in use by ${holders.join(', ')}`],
  );
  for (const leg of others) {
    if (isCopy(devices, leg)) continue;
    if (holdsLog(leg) && !holdsLog(first))
      lost.push(`leg ${leg.path} holds a dirty log: the first leg would be copied over it`);
    const names = namesOf(leg);
    const found = comparisons?.get(leg);
    if (names.length === 0 && (found === 'other' || found === 'reference-blank')) names.push('data');
    if (names.length > 0)
      lost.push(
        `leg ${leg.path} holds ${names.join(' and ')} that the first leg does not have: the first leg would be copied over it`,
      );
  }
  const names = namesOf(log);
  if (log !== null && names.length > 0)
    lost.push(`log device ${log.path} holds ${names.join(' and ')}: the log would overwrite it`);
  return lost;
}

/**
 * @param isDeclared the caller is `up`, which has no flag to overwrite foreign data. @throws CommandFailure
 */
export function requireNothingLost(devices: MirrorDevices, isDeclared: boolean): void {
  const lost = whatIsLost(devices);
  const advice = isDeclared
    ? 'Unplug the disk if it is not a leg, or correct the declaration. To overwrite it, make the mirror once with dmlogctl mirror create … --sync sync --force'
    : '--force continues anyway';
  if (lost.length > 0) throw creationRefusal(`${lost.join('; ')}. Check it with lsblk -f. ${advice}`);
}

/**
 * Checks a new leg or log device of the live mirror `name`. It will be overwritten.
 *
 * @throws CommandFailure if the device has a signature.
 */
export function requireEmpty(device: ProbedDevice, name: string): void {
  const { path, holders, content } = device;
  if (holders.length > 0) throw creationRefusal(`${path} is in use by ${holders.join(', ')}`);
  if (device.isClaimed === true) throw inUse(device);
  if (content === 'unreadable') throw creationRefusal(`${path} cannot be read: name a device that works`);
  if (content === 'forbidden')
    throw new CommandFailure(ExitCode.NO_RIGHTS, `you may not read ${path}: run this as root`);
  const names = namesOf(device);
  if (holdsLog(device)) names.push('a dirty log');
  if (names.length > 0)
    throw creationRefusal(
      `${path} holds ${names.join(' and ')}, and the data of ${name} would be copied over it. Check it with lsblk -f; --force continues anyway`,
    );
}
