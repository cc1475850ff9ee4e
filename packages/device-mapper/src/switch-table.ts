/** The steps that give a device another table. All of dmlog's changes of tables are made of these. */

import type { Dmsetup } from './run.js';

interface Device {
  readonly name: string;
  readonly readOnly: boolean;
}

/**
 * The command that makes a loaded table live. The kernel may hold writes since a leg or the log device
 * failed. With `--noflush` the next table gets them, without it they end with an I/O error (`hold_bio()` in
 * drivers/md/dm-raid1.c).
 */
export const resumeCommand = (name: string): readonly string[] => ['resume', '--noflush', name];

/** Loads a table as that of a device which stays as writable as it is. The lines go to its standard input. */
export const loadCommand = ({ name, readOnly }: Device): readonly string[] =>
  readOnly ? ['load', '--readonly', name] : ['load', name];

/**
 * By default it leaves held writes to the next table, like {@link resumeCommand}, and freezes no file system.
 * With `flushes` such writes fail instead.
 */
export const suspendCommand = (
  name: string,
  { flushes = false, freezes = false } = {},
): readonly string[] => [
  'suspend',
  ...(flushes ? [] : ['--noflush']),
  ...(freezes ? [] : ['--nolockfs']),
  name,
];

/**
 * Loads the device's next table.
 *
 * @param verify runs when that table holds its devices. If it rejects, the table is cleared, and this function
 * rejects too.
 */
export async function loadTable(
  run: Dmsetup,
  device: Device,
  lines: readonly string[],
  verify?: () => Promise<void>,
): Promise<void> {
  await run(loadCommand(device), `${lines.join('\n')}\n`);
  try {
    await verify?.();
  } catch (error) {
    await run(['clear', device.name]);
    throw error;
  }
}

/** {@link loadTable}, and the resume. The kernel switches in one step, so the device is never left suspended. */
export async function loadAndResume(
  run: Dmsetup,
  device: Device,
  lines: readonly string[],
  verify?: () => Promise<void>,
): Promise<void> {
  await loadTable(run, device, lines, verify);
  await run(resumeCommand(device.name));
}
