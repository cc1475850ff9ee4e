/** The one parser of mirror names. Commands get its result, never what was typed. */

import { readFile, stat } from 'node:fs/promises';
import { posix } from 'node:path';
import { deviceNumberOf } from '@dmlog/block-device';
import { mangledName, mirrorNameOf } from '@dmlog/device-mapper/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { MirrorEnvironment } from '../environment/environment.js';

type Roots = Pick<MirrorEnvironment, 'sysfsRoot'>;

/** DM_NAME_LEN without its NUL (linux/dm-ioctl.h). */
const NAME_BYTES_MAX = 127;
/** Leaves room for the name and uuid of the device that stands in for a missing leg or log device. */
const NEW_NAME_BYTES_MAX = 110;
const ESCAPE = /\\x([0-9a-f]{2})/gi;

const refusal = (name: string, why: string): CommandFailure =>
  new CommandFailure(
    ExitCode.USAGE,
    `${JSON.stringify(name)} is not a valid mirror name: ${why}; nothing was changed`,
  );

/**
 * The name of a mirror as dmsetup prints it. `argument` is that name, the mangled name (`my\x20data`), either of
 * them below /dev/mapper, or any other path to the device. The mirror need not exist, except for such a path.
 *
 * @throws CommandFailure
 */
export async function mirrorName(argument: string, roots: Roots): Promise<string> {
  if (argument.trim() === '') throw refusal(argument, 'it is empty. Is a variable in your script unset?');
  const name = unmangled(argument.includes('/') ? await nameAt(argument, roots) : argument);
  if (name.startsWith('-')) throw refusal(name, 'dmsetup would take it for an option');
  if (['.', '..', 'control'].includes(name)) throw refusal(name, `/dev/mapper/${name} is taken`);
  if (mirrorNameOf(name) !== name)
    throw refusal(name, `that is an inner device of the mirror ${mirrorNameOf(name)}`);
  if (/\p{Cc}/u.test(name)) throw refusal(name, 'it has a control character');
  if (/[^\w#+\-.:=@]/.test(mangledName(name).replace(ESCAPE, '')))
    throw refusal(name, 'it is partly mangled. Write all special characters as \\xNN, or none');
  requireShort(name, NAME_BYTES_MAX);
  return name;
}

export const mirrorNames = (args: readonly string[], roots: Roots): Promise<string[]> =>
  Promise.all(args.map((argument) => mirrorName(argument, roots)));

/**
 * The name for a mirror that is to be made.
 *
 * @param isDeclared a file and a systemd unit will have the name, too.
 * @throws CommandFailure
 */
export async function newMirrorName(argument: string, isDeclared: boolean, roots: Roots): Promise<string> {
  const name = await mirrorName(argument, roots);
  requireShort(name, NEW_NAME_BYTES_MAX);
  if (isDeclared && (!/^[\w#+\-.:=@]+$/.test(name) || name.startsWith('.')))
    throw refusal(
      name,
      'a declared name has only letters, digits and #+-.:=@_, and does not start with a dot',
    );
  return name;
}

/**
 * For commands that also take the uuid or luid of a log. A uuid may have a slash, so only an argument that
 * begins like a path is resolved.
 */
export async function logName(argument: string, roots: Roots): Promise<string> {
  return /^\.{0,2}\//.test(argument) ? mirrorName(argument, roots) : argument;
}

export const logNames = (args: readonly string[], roots: Roots): Promise<string[]> =>
  Promise.all(args.map((argument) => logName(argument, roots)));

function requireShort(name: string, bytesMax: number): void {
  const bytes = mangledName(name).length;
  if (bytes > bytesMax) throw refusal(name, `it has ${bytes} bytes, and the limit is ${bytesMax}`);
}

/** `a\x2db` stays: the kernel has it as another name than `a-b`. */
function unmangled(name: string): string {
  const bytes = name.replace(ESCAPE, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  const plain = Buffer.from(bytes, 'latin1').toString();
  return mangledName(plain) === name && !plain.includes('/') ? plain : name;
}

async function nameAt(path: string, { sysfsRoot }: Roots): Promise<string> {
  const found = await stat(path).catch(() => null);
  if (found?.isBlockDevice() === true) {
    const name = await readFile(`${sysfsRoot}/dev/block/${deviceNumberOf(found.rdev)}/dm/name`, 'utf8').catch(
      () => null,
    );
    if (name !== null) return name.trim();
  } else if (posix.dirname(posix.resolve(path)) === '/dev/mapper') return posix.basename(path);
  throw new CommandFailure(
    found === null ? ExitCode.NO_INPUT : ExitCode.USAGE,
    `${path} ${found === null ? 'does not exist' : 'is not a device-mapper device'}: give the mirror's name, or /dev/mapper/<name>; nothing was changed`,
  );
}
