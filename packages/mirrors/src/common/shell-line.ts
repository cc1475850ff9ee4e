import type { LiveDevice } from '@dmlog/device-mapper';
import { loadCommand } from '@dmlog/device-mapper/internal';

/** A word as a shell takes it. */
export const shellQuote = (argument: string): string =>
  /^[\w/.:=+-]+$/.test(argument) ? argument : `'${argument.replace(/'/g, "'\\''")}'`;

/** A call of dmsetup, to be typed. */
export const commandLine = (args: readonly string[]): string => `dmsetup ${args.map(shellQuote).join(' ')}\n`;

/** The load of a table, to be typed. */
export const loadLine = (device: Pick<LiveDevice, 'name' | 'readOnly'>, lines: readonly string[]): string =>
  tableLine(loadCommand(device), lines);

/** A call that takes a table, to be typed: `--table` takes one line, more come from standard input. */
export function tableLine(command: readonly string[], lines: readonly string[]): string {
  if (lines.length === 1) return commandLine([...command, '--table', ...lines]);
  return `printf '%s\\n' ${lines.map(shellQuote).join(' ')} | ${commandLine(command)}`;
}
