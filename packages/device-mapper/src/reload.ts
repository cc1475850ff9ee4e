import { type LiveDevice, readDevice } from './device.js';
import { isLabelled, withoutPermit } from './labelled.js';
import { type DeviceLines, parseDevices, parseLines } from './lines.js';
import { asOldLog, parseMirrorLine } from './mirror-line.js';
import { allTables, type Dmsetup } from './run.js';
import { loadAndResume } from './switch-table.js';

/** Makes the lines to load from those of the device with this name. */
export type ChangeLines = (
  lines: readonly string[],
  name: string,
) => readonly string[] | Promise<readonly string[]>;

/** What became of one device. */
export interface Reload {
  readonly name: string;
  /** Uuids of all its userspace logs. Each log was made again. */
  readonly uuids: readonly string[];
  /**
   * `at-work`: the device is suspended or has another table loaded. Another process works on it, or a command
   * broke off. `failed`: `error` says why.
   */
  readonly outcome: 'reloaded' | 'at-work' | 'failed';
  readonly error?: Error;
}

/** Uuids of the userspace logs in a table. */
export function uuidsOf(lines: readonly string[]): string[] {
  const uuids = lines.map((line) => parseMirrorLine(line)?.log.uuid);
  return [...new Set(uuids.filter((uuid) => uuid !== undefined))];
}

/** Devices with a log of one of these uuids, all their lines, from what `dmsetup table` lists. */
export function devicesOf(uuids: string | readonly string[], listing: string): DeviceLines[] {
  const wanted = new Set(typeof uuids === 'string' ? [uuids] : uuids);
  return parseDevices(listing).filter(({ lines }) => uuidsOf(lines).some((uuid) => wanted.has(uuid)));
}

/**
 * Reloads each device that has a log of one of these uuids, once and unchanged, even while it is mounted. A
 * failure of one device does not stop the others. Empty: there is no such device. Rejects where dmsetup
 * cannot list the devices.
 */
export async function reloadMirrors(
  run: Dmsetup,
  uuids: string | readonly string[],
  change?: ChangeLines,
): Promise<Reload[]> {
  const found = devicesOf(uuids, await allTables(run));
  const results: Reload[] = [];
  for (const [i, { name, lines }] of found.entries()) {
    const about = { name, uuids: uuidsOf(lines) };
    try {
      // A reload may take long, and the next device may have got another table meanwhile.
      const device = await readDevice(run, name, i === 0 ? lines : undefined);
      const done = await reloadDevice(run, device, change);
      results.push({ ...about, outcome: done ? 'reloaded' : 'at-work' });
    } catch (error) {
      results.push({ ...about, outcome: 'failed', error: error as Error });
    }
  }
  return results;
}

/**
 * Reloads the device with its own table, or with what `change` makes of that. The switch to the new table is
 * one step of the kernel, so the device is never left suspended, whatever happens to this process.
 *
 * If the same table waits in the device already, it is loaded again: a process that did this died before its
 * second step. False if another process works on the device: nothing was done then.
 *
 * @param verify runs between the load and the resume. If it rejects, the new table is cleared.
 */
export async function reloadDevice(
  run: Dmsetup,
  device: LiveDevice,
  change?: ChangeLines,
  verify?: () => Promise<void>,
): Promise<boolean> {
  const { name, lines, typedLines, state } = device;
  if (state === 'busy') return false;
  const next = (await change?.(lines, name)) ?? lines;
  if (state === 'waiting' && !isLoadedUnderLock(lines)) {
    const waiting = parseLines(await run(['table', '--inactive', name]))
      .map(withoutPermit)
      .join('\n');
    const own = [next, (await change?.(typedLines, name)) ?? typedLines].map((table) => table.join('\n'));
    if (!own.includes(waiting)) return false;
  }
  await loadAndResume(run, device, next, verify);
  return true;
}

/**
 * Only dmlog loads the tables of a labelled mirror, and on one machine it resumes each under the table lock. So a
 * table that the holder of the lock finds waiting was left by a process that died.
 */
function isLoadedUnderLock([line = '']: readonly string[]): boolean {
  const log = parseMirrorLine(line)?.log;
  return log !== undefined && isLabelled(log) && log.type === 'disk';
}

/**
 * The devices that have a log of this uuid. `table` recreates the device: it has no `sync` or `nosync`, and
 * names log devices as they were typed.
 */
export function mirrorsOf(uuid: string, listing: string): { name: string; table: string }[] {
  return devicesOf(uuid, listing).map(({ name, lines }) => ({ name, table: lines.map(asOldLog).join('\n') }));
}

/**
 * Loads a device's table again ({@link mirrorsOf}), whole: where `table` has only some of its lines, as
 * `dmsetup table --target mirror` lists them, the others are loaded, too. False as in {@link reloadDevice}.
 */
export async function reloadTable(
  run: Dmsetup,
  { name, table }: { name: string; table: string },
): Promise<boolean> {
  const device = await readDevice(run, name);
  const lines = parseLines(table);
  const isOwn = lines.every((line) => device.typedLines.includes(line) || device.lines.includes(line));
  return reloadDevice(run, device, isOwn ? undefined : () => lines);
}
