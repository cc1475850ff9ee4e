import type { LiveDevice } from '@dmlog/device-mapper';
import { loadCommand, quoted, resumeCommand } from '@dmlog/device-mapper/internal';

/** Quotes an argument for a shell, if it needs that. */
export const shellQuote = (argument: string): string =>
  /^[\w/.:=+-]+$/.test(argument) ? argument : quoted(argument);

/** A call of dmsetup as a shell command. */
export const commandLine = (args: readonly string[]): string => `dmsetup ${args.map(shellQuote).join(' ')}\n`;

/** What `loadAndResume` runs, as shell commands. */
export const switchLines = (
  device: Pick<LiveDevice, 'name' | 'readOnly'>,
  lines: readonly string[],
): string => tableLine(loadCommand(device), lines) + commandLine(resumeCommand(device.name));

/** A call that takes a table, as a shell command. `--table` takes one line, so more go to standard input. */
export function tableLine(command: readonly string[], lines: readonly string[]): string {
  if (lines.length === 1) return commandLine([...command, '--table', ...lines]);
  return `printf '%s\\n' ${lines.map(shellQuote).join(' ')} | ${commandLine(command)}`;
}
