/** Asks device-mapper about one device. Only its "no such device" means that the device is absent. */

import { namesIn, pollFor, textIn } from '@dmlog/base';
import {
  isDeviceAbsent,
  type LiveDevice,
  parseLines,
  parseMirrorLine,
  readDevice,
} from '@dmlog/device-mapper';
import { innerName, mangledName } from '@dmlog/device-mapper/internal';
import { CommandFailure, ExitCode, exitCodeFor } from '../common/failure.js';
import type { MirrorEnvironment } from '../environment/environment.js';

type Mapper = Pick<MirrorEnvironment, 'dmsetup' | 'sysfsRoot'>;

/** The exit code for a failure of dmsetup. */
export const dmsetupExitCode = (cause: unknown): ExitCode =>
  exitCodeFor(cause) === ExitCode.NO_RIGHTS ? ExitCode.NO_RIGHTS : ExitCode.SYSTEM;

/** The arguments that have dmsetup print a device's `major:minor`. */
export const numberCommand = (name: string): string[] => [
  'info',
  '-c',
  '--noheadings',
  '--separator',
  ':',
  '-o',
  'major,minor',
  name,
];

/** The lines of the device's table. Null: there is no such device. @throws CommandFailure if dmsetup fails. */
export async function deviceLinesOf(name: string, { dmsetup }: Mapper): Promise<string[] | null> {
  try {
    return parseLines(await dmsetup(['table', name]));
  } catch (cause) {
    const { message } = cause as Error;
    if (isDeviceAbsent(cause)) return null;
    throw new CommandFailure(dmsetupExitCode(cause), `cannot tell whether ${name} is up: ${message}`, {
      cause,
    });
  }
}

export const hasMirror = (lines: readonly string[]): boolean =>
  lines.some((line) => parseMirrorLine(line) !== null);

/** The sysfs directory of the device-mapper device with this name. */
export const mapperDirectoryOf = (name: string, sysfsRoot: string): string | undefined =>
  namesIn(`${sysfsRoot}/block`)
    .map((device) => `${sysfsRoot}/block/${device}`)
    .find((directory) => textIn(`${directory}/dm/name`) === mangledName(name));

/** The uuids of all device-mapper devices. */
export const mapperUuidsIn = (sysfsRoot: string): string[] =>
  namesIn(`${sysfsRoot}/block`).map((device) => textIn(`${sysfsRoot}/block/${device}/dm/uuid`));

export const hasMapperDevices = (sysfsRoot: string): boolean =>
  namesIn(`${sysfsRoot}/block`).some((device) => textIn(`${sysfsRoot}/block/${device}/dm/name`) !== '');

/** The device that has the mirror's legs and log: with direct reads an inner one, else the mirror's own. */
export async function logHolderOf(name: string, mapper: Mapper): Promise<string> {
  const inner = innerName(name, 'writes');
  if (mapperDirectoryOf(inner, mapper.sysfsRoot) === undefined) return name;
  return hasMirror((await deviceLinesOf(name, mapper)) ?? []) ? name : inner;
}

/** {@link deviceLinesOf} the mirror's {@link logHolderOf | log holder}. */
export const linesOf = async (name: string, mapper: Mapper): Promise<string[] | null> =>
  deviceLinesOf(await logHolderOf(name, mapper), mapper);

/** Reads the mirror's {@link logHolderOf | log holder}, whose name the result has. */
export const readMirror = async (name: string, mapper: Mapper): Promise<LiveDevice> =>
  readDevice(mapper.dmsetup, await logHolderOf(name, mapper));

/** The lines of a device that has a mirror. @throws CommandFailure if there is no such mirror. */
export async function mirrorLinesOf(name: string, mapper: Mapper): Promise<string[]> {
  const lines = await linesOf(name, mapper);
  if (lines !== null && hasMirror(lines)) return lines;
  throw new CommandFailure(
    ExitCode.NO_INPUT,
    lines === null
      ? `there is no device ${name}: dmsetup ls lists them; nothing was changed`
      : `${name} is not a mirror: its table is ${JSON.stringify(lines.join('\n'))}`,
  );
}

/** The daemon makes a mirror again within this time, if it has refused the legs of its table. */
const REMADE_MS_MAX = 5000;

/** Whether the mirror has a live table, now or once the daemon has made it again. */
export async function comesUp(
  name: string,
  mapper: Mapper & Pick<MirrorEnvironment, 'signal'>,
): Promise<boolean> {
  const probe = async () => hasMirror((await linesOf(name, mapper)) ?? []) || undefined;
  return (await pollFor(probe, REMADE_MS_MAX, { signal: mapper.signal })) === true;
}

/** Whether there is a mirror of this name. @throws CommandFailure if another device has the name. */
export const isUp = async (name: string, mapper: Mapper): Promise<boolean> =>
  (await liveLinesOf(name, mapper)) !== null;

/** Null: the mirror is down. @throws CommandFailure if another device has the name. */
export async function liveLinesOf(name: string, mapper: Mapper): Promise<string[] | null> {
  const lines = await linesOf(name, mapper);
  if (lines === null || hasMirror(lines)) return lines;
  throw new CommandFailure(
    ExitCode.SYSTEM,
    `there is a device ${name} that is not a mirror (dmsetup table ${name}): remove or rename it, or the declaration`,
  );
}
