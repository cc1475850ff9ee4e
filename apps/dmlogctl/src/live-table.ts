/** Asks device-mapper about one device. Only its "no such device" means that the device is absent. */
import { isDeviceAbsent, parseLines, parseMirrorLine } from '@dmlog/device-mapper';
import type { Environment } from './environment.js';
import { CommandFailure, ExitCode, exitCodeFor } from './exit-codes.js';

type Mapper = Pick<Environment, 'dmsetup'>;

/** The exit code for a failure of dmsetup. */
export const dmsetupExitCode = (cause: unknown): ExitCode =>
  exitCodeFor(cause) === ExitCode.NO_RIGHTS ? ExitCode.NO_RIGHTS : ExitCode.SYSTEM;

/** The lines of the device's table. Null: there is no such device. @throws CommandFailure if dmsetup fails. */
export async function linesOf(name: string, { dmsetup }: Mapper): Promise<string[] | null> {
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

/** The lines of a device that has a mirror. @throws CommandFailure if there is no such mirror. */
export async function mirrorLinesOf(name: string, mapper: Mapper): Promise<string[]> {
  const lines = await linesOf(name, mapper);
  if (lines !== null && hasMirror(lines)) return lines;
  throw new CommandFailure(
    ExitCode.NO_INPUT,
    lines === null
      ? `there is no device ${name}: dmsetup ls lists them; nothing was changed`
      : `${name} is no mirror: its table is ${JSON.stringify(lines.join('\n'))}`,
  );
}

/** Whether there is a mirror of this name. @throws CommandFailure if another device has the name. */
export async function isUp(name: string, mapper: Mapper): Promise<boolean> {
  const lines = await linesOf(name, mapper);
  if (lines === null) return false;
  if (hasMirror(lines)) return true;
  throw new CommandFailure(
    ExitCode.SYSTEM,
    `there is a device ${name} that is no mirror (dmsetup table ${name}): remove or rename it, or the declaration`,
  );
}
