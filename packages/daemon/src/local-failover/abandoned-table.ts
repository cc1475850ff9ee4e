import { type Dmsetup, type LiveDevice, parseLines, withLegs } from '@dmlog/device-mapper';
import { deviceOf, readLegHealth, withLogInMemory } from '../failover/tables.js';

/** A running command resumes the table that it has loaded within this time. */
const ABANDONED_MS = 2000;

const withoutLegs = (lines: readonly string[]): string =>
  lines.map((line) => withLegs(line, [], false)).join('\n');

/** The daemon changes only the legs of a table, and gives up its log device. */
const mayBeDaemons = (lines: readonly string[], device: LiveDevice, uuid: string): boolean =>
  [device, withLogInMemory(device, uuid)].some((own) => withoutLegs(own.lines) === withoutLegs(lines));

const inactiveLines = async (run: Dmsetup, device: LiveDevice | null): Promise<string[]> =>
  device?.state === 'waiting' ? parseLines(await run(['table', '--inactive', device.name])) : [];

/**
 * Clears the table with which an earlier daemon was about to give up a failed leg or a log device. Call it under the
 * table lock. Returns whether there was one.
 */
export async function clearFailoverTable(run: Dmsetup, uuid: string): Promise<boolean> {
  const device = await deviceOf(run, uuid);
  const lines = await inactiveLines(run, device);
  if (device === null || !mayBeDaemons(lines, device, uuid)) return false;
  const keepsLog = withoutLegs(lines) === withoutLegs(device.lines);
  if (keepsLog && (await readLegHealth(run, device, uuid)).every(({ health }) => health === 'A'))
    return false;
  await run(['clear', device.name]);
  return true;
}

/**
 * Clears a table that was loaded and never resumed, as when a daemon ended between the two. Such a table
 * holds its legs open, and keeps every other table out.
 */
export class AbandonedTable {
  /** The last check found no table that this class would clear. */
  isRuledOut = false;
  #seen: { readonly text: string; readonly atMs: number } | null = null;

  /** An inactive table was seen, and will be cleared unless it changes. */
  get isPending(): boolean {
    return this.#seen !== null;
  }

  /**
   * Reads the mirror's device, and clears an abandoned table. If `isUrgent`, writes wait, so any such table
   * is cleared. Otherwise a table that no daemon would load stays, because it is an operator's.
   */
  async deviceOf(run: Dmsetup, uuid: string, isUrgent: boolean): Promise<LiveDevice | null> {
    const device = await deviceOf(run, uuid);
    const lines = await inactiveLines(run, device);
    if (device === null || lines.length === 0 || !(isUrgent || mayBeDaemons(lines, device, uuid))) {
      this.isRuledOut = device?.state !== 'busy';
      this.#seen = null;
      return device;
    }
    this.isRuledOut = false;
    const text = lines.join('\n');
    if (this.#seen?.text !== text) this.#seen = { text, atMs: performance.now() };
    if (performance.now() < this.#seen.atMs + ABANDONED_MS) return device;
    this.#seen = null;
    await run(['clear', device.name]);
    return deviceOf(run, uuid);
  }
}
