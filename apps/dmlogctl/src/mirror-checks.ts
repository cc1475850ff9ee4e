import { LOG_ARGUMENT_BYTES_MAX, logArguments, type MirrorLine } from '@dmlog/device-mapper';
import { CommandFailure, ExitCode } from './exit-codes.js';
import type { Content, Signature } from './signatures.js';
import type { TypedDevice } from './typed-device.js';

/** What was typed for a mirror, judged before anything is written. All of it is pure. */

/** DM_UUID_LEN without its NUL (linux/dm-ioctl.h). */
const UUID_BYTES_MAX = 128;

const refusal = (message: string): CommandFailure =>
  new CommandFailure(ExitCode.USAGE, `${message}; nothing was made`);

/**
 * Checks a word for a table. The kernel splits tables at spaces and treats a backslash as an escape.
 *
 * @throws CommandFailure
 */
export function requireWord(word: string, what: string): void {
  if (word === '') throw refusal(`${what} is empty: is a variable of your script not set?`);
  if (/[\s\\\0]/.test(word))
    throw refusal(`${what} ${JSON.stringify(word)}: spaces and backslashes cannot stand in a table`);
}

/** @throws CommandFailure */
export function requireUuid(uuid: string): void {
  requireWord(uuid, '--uuid');
  const bytes = Buffer.byteLength(uuid);
  if (bytes > UUID_BYTES_MAX) throw refusal(`--uuid has ${bytes} bytes, the kernel takes ${UUID_BYTES_MAX}`);
}

/** @throws CommandFailure */
export function requireName(name: string): void {
  if (name.trim() === '')
    throw refusal('the name of the mirror is empty: is a variable of your script not set?');
  if (name.includes('/')) throw refusal(`${JSON.stringify(name)}: give a name, not a path`);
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
  throw refusal(
    `the log's arguments have ${bytes} bytes, the kernel can send ${LOG_ARGUMENT_BYTES_MAX}: name the log device by a shorter path, or by its number (lsblk -o NAME,MAJ:MIN)`,
  );
}

/** The devices of a mirror that is to be made. */
export interface MirrorDevices {
  /** The first one holds the data. */
  readonly legs: readonly TypedDevice[];
  readonly log: TypedDevice | null;
}

/** One device, or one below the other, in two places: no flag allows that. @throws CommandFailure */
export function requireApart({ legs, log }: MirrorDevices): void {
  const all = [
    ...legs.map((device, i) => ({ device, role: `leg ${i + 1}` })),
    ...(log === null ? [] : [{ device: log, role: 'the log' }]),
  ];
  for (const [i, one] of all.entries()) {
    for (const other of all.slice(i + 1)) {
      const places = `${one.role} (${one.device.word}) and ${other.role} (${other.device.word})`;
      if (one.device.number === other.device.number)
        throw refusal(`${places} are the same device, ${one.device.number}: each needs one of its own`);
      const isShared =
        one.device.below.includes(other.device.number) || other.device.below.includes(one.device.number);
      if (isShared) throw refusal(`${places} overlap: one lies on the other`);
    }
  }
}

const contentOf = (device: TypedDevice | null | undefined): Content =>
  typeof device?.content === 'object' ? device.content : { isLog: false, signatures: [] };
const signaturesOf = (device: TypedDevice | null | undefined): readonly Signature[] =>
  contentOf(device).signatures;
const holdsLog = (device: TypedDevice | null | undefined): boolean => contentOf(device).isLog;

/**
 * Whether this leg shares a signature with the first leg, as the legs of an earlier mirror do. A failing leg
 * counts as a copy: the mirror has to come up without it, and nothing can be copied from it.
 */
function isCopyOf(first: TypedDevice | undefined, leg: TypedDevice): boolean {
  if (first?.content === 'unreadable' || leg.content === 'unreadable') return true;
  const own = new Set(signaturesOf(first).map(({ what, id }) => `${what} ${id}`));
  return signaturesOf(leg).some(({ what, id }) => own.has(`${what} ${id}`));
}

/**
 * Finds a leg that is no copy of the first leg. Null if there is none, or if the legs have no signatures to
 * compare.
 */
function legThatDiffers({ legs: [first, ...others] }: MirrorDevices): TypedDevice | null {
  const isForeign = (leg: TypedDevice): boolean =>
    signaturesOf(first).length + signaturesOf(leg).length > 0 && !isCopyOf(first, leg);
  return others.find(isForeign) ?? null;
}

/**
 * Finds a leg that is no copy of the first leg, although the image may call them equal. Such an image was
 * written for other legs.
 */
export const legThatLogMistakes = (devices: MirrorDevices): TypedDevice | null =>
  holdsLog(devices.log) ? legThatDiffers(devices) : null;

/**
 * Checks the claim of `nosync`.
 *
 * @throws CommandFailure if a leg is visibly no copy. The kernel would never copy it.
 */
export function requireCopies(devices: MirrorDevices): void {
  const leg = legThatDiffers(devices);
  if (leg === null) return;
  throw refusal(
    `leg ${leg.word} is no copy of the first leg, and with --sync nosync it would never become one: leave that out, or give --force`,
  );
}

/** What a mirror would destroy on its devices, one sentence each. Empty: nothing. */
export function whatIsLost({ legs, log }: MirrorDevices): string[] {
  const [first, ...others] = legs;
  const lost = [...legs, ...(log === null ? [] : [log])].flatMap(({ word, holders }) =>
    holders.length === 0 ? [] : [`${word} is in use by ${holders.join(', ')}`],
  );
  for (const leg of others) {
    if (isCopyOf(first, leg)) continue;
    if (holdsLog(leg) && !holdsLog(first))
      lost.push(`leg ${leg.word} holds a dirty log: the first leg would be copied over it`);
    const names = [...new Set(signaturesOf(leg).map(({ what }) => what))];
    if (names.length > 0)
      lost.push(
        `leg ${leg.word} holds ${names.join(' and ')}, and not that of the first leg, which would be copied over it`,
      );
  }
  const names = [...new Set(signaturesOf(log).map(({ what }) => what))];
  if (log !== null && names.length > 0)
    lost.push(`log device ${log.word} holds ${names.join(' and ')}: the log would overwrite it`);
  return lost;
}

/** @throws CommandFailure */
export function requireNothingLost(devices: MirrorDevices): void {
  const lost = whatIsLost(devices);
  if (lost.length > 0)
    throw refusal(`${lost.join('; ')}. Look at it with lsblk -f; --force goes on all the same`);
}

/**
 * Checks a new leg or log device of the live mirror `name`. It will be overwritten.
 *
 * @throws CommandFailure if the device has a signature.
 */
export function requireEmpty(device: TypedDevice, name: string): void {
  const { word, holders, content } = device;
  if (holders.length > 0) throw refusal(`${word} is in use by ${holders.join(', ')}`);
  if (content === 'unreadable') throw refusal(`${word} cannot be read: name a device that works`);
  if (content === 'forbidden')
    throw new CommandFailure(ExitCode.NO_RIGHTS, `you may not read ${word}: run this as root`);
  const names = [...new Set(signaturesOf(device).map(({ what }) => what))];
  if (holdsLog(device)) names.push('a dirty log');
  if (names.length > 0)
    throw refusal(
      `${word} holds ${names.join(' and ')}, and the data of ${name} would be copied over it. Look at it with lsblk -f; --force goes on all the same`,
    );
}
