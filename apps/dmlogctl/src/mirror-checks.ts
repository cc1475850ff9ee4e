import { LOG_ARGUMENT_BYTES_MAX, logArguments, type MirrorLine } from '@dmlog/device-mapper';
import { CommandFailure, ExitCode } from './exit-codes.js';
import type { Content, Signature } from './signatures.js';
import type { TypedDevice } from './typed-device.js';

/** What was typed for a mirror, judged before anything is written. All of it is pure. */

/** DM_UUID_LEN without its NUL (linux/dm-ioctl.h). */
const UUID_BYTES_MAX = 128;

const refusal = (message: string): CommandFailure =>
  new CommandFailure(ExitCode.USAGE, `${message}; nothing was made`);

/** A word of a table: the kernel splits tables at spaces, and takes a backslash for itself. @throws CommandFailure */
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

/** @throws CommandFailure where the kernel could not send the log's arguments to a daemon that was started again, and all I/O would wait. */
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
 * Whether something that stands on the first leg stands on this one, too: legs of a mirror that was there before. A leg that fails is taken for one: its mirror has to come up without it, and
 * nothing can be copied from it.
 */
function isCopyOf(first: TypedDevice | undefined, leg: TypedDevice): boolean {
  if (first?.content === 'unreadable' || leg.content === 'unreadable') return true;
  const own = new Set(signaturesOf(first).map(({ what, id }) => `${what} ${id}`));
  return signaturesOf(leg).some(({ what, id }) => own.has(`${what} ${id}`));
}

/** The first further leg that is no copy of the first one. Null where there is none, or where nothing stands on them that would tell. */
function legThatDiffers({ legs: [first, ...others] }: MirrorDevices): TypedDevice | null {
  const isForeign = (leg: TypedDevice): boolean =>
    signaturesOf(first).length + signaturesOf(leg).length > 0 && !isCopyOf(first, leg);
  return others.find(isForeign) ?? null;
}

/** A leg that is no copy of the first one, though the log on the log device may call them equal: it was written for other legs. */
export const legThatLogMistakes = (devices: MirrorDevices): TypedDevice | null =>
  holdsLog(devices.log) ? legThatDiffers(devices) : null;

/** What `nosync` claims. @throws CommandFailure where a leg is seen to be no copy, and would never become one. */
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

/** A device that becomes a leg of the live mirror `name`, and is copied over. @throws CommandFailure where something stands on it. */
export function requireEmpty(device: TypedDevice, name: string): void {
  const { word, holders, content } = device;
  if (holders.length > 0) throw refusal(`${word} is in use by ${holders.join(', ')}`);
  if (content === 'unreadable') throw refusal(`${word} cannot be read: a leg has to work`);
  if (content === 'forbidden')
    throw new CommandFailure(ExitCode.NO_RIGHTS, `you may not read ${word}: run this as root`);
  const names = [...new Set(signaturesOf(device).map(({ what }) => what))];
  if (holdsLog(device)) names.push('a dirty log');
  if (names.length > 0)
    throw refusal(
      `${word} holds ${names.join(' and ')}, and the data of ${name} would be copied over it. Look at it with lsblk -f; --force goes on all the same`,
    );
}
