import { type Dmsetup, type LiveDevice, parseLines, withLegs } from '@dmlog/device-mapper';
import { deviceOf } from './tables.js';

/** A command that is at work resumes its table sooner. */
const LEFT_MS = 2000;

const withoutLegs = (lines: readonly string[]): string =>
  lines.map((line) => withLegs(line, [], false)).join('\n');

/**
 * Clears a table that was loaded and never resumed, as when a daemon ended between the two. Such a table
 * holds its legs open, and keeps every other table out.
 */
export class AbandonedTable {
  /** The last look found no table that this class would clear. */
  isRuledOut = false;
  #seen: { readonly text: string; readonly atMs: number } | null = null;

  /** A table was seen that goes if it stays as it is. */
  get isPending(): boolean {
    return this.#seen !== null;
  }

  /**
   * Reads the mirror's device. `isUrgent`: writes wait, so any table goes. Otherwise a table stays that
   * changes more than legs: it is an operator's.
   */
  async deviceOf(run: Dmsetup, uuid: string, isUrgent: boolean): Promise<LiveDevice | null> {
    const device = await deviceOf(run, uuid);
    const lines =
      device?.state === 'waiting' ? parseLines(await run(['table', '--inactive', device.name])) : [];
    if (
      device === null ||
      lines.length === 0 ||
      !(isUrgent || withoutLegs(lines) === withoutLegs(device.lines))
    ) {
      this.isRuledOut = device?.state !== 'busy';
      this.#seen = null;
      return device;
    }
    this.isRuledOut = false;
    const text = lines.join('\n');
    if (this.#seen?.text !== text) this.#seen = { text, atMs: performance.now() };
    if (performance.now() < this.#seen.atMs + LEFT_MS) return device;
    this.#seen = null;
    await run(['clear', device.name]);
    return deviceOf(run, uuid);
  }
}
