import type { Coverage } from './coverage.js';
import type { Device } from './device.js';
import type { Mirror } from './kernel/mirror.js';
import type { Legs } from './legs.js';

/**
 * Regions of which a leg has lost acknowledged writes, as it failed a flush. A kernel that takes them for in
 * sync reads either leg until its table is exchanged, and cannot be told before.
 *
 * No table that a daemon resumes after the loss may do so. In a cluster that holds once the last node that was live
 * then has another table: until then the group tells all nodes the same (`ReplicatedState.suspect`).
 */
export class LostWrites {
  readonly #legs: Legs;
  readonly #devices: readonly Device[];
  readonly #isStale: (region: number) => boolean;
  /** By region: tables that were live at the loss. */
  readonly #blind = new Map<number, ReadonlySet<Mirror>>();

  /**
   * `isStale`: a group tells its nodes that the region is in sync, while it is suspect, or marked by a node that has
   * learnt of the loss. If the daemon that got the error has died, the next one may learn of it under a later table.
   */
  constructor(
    legs: Legs,
    devices: readonly Device[],
    coverage: Coverage,
    isStale: (region: number) => boolean,
  ) {
    this.#legs = legs;
    this.#isStale = isStale;
    this.#devices = devices;
    legs.onCacheLost = (_, regions) => {
      if (regions.size === 0) return;
      coverage.saw('leg lost writes by a failed flush');
      const tables = new Set(this.#tables());
      for (const region of regions) this.#blind.set(region, tables);
    };
  }

  /**
   * Call it for a table without `handle_errors`. After a failed fsync its kernel writes the first leg alone, and
   * sends no request.
   */
  written({ kernel }: Device, region: number): void {
    if (kernel.live?.hash.flushFailure === true) this.#blind.set(region, new Set(this.#tables()));
  }

  #tables(): Mirror[] {
    return this.#devices.flatMap(({ kernel: { live } }) => (live === null ? [] : [live]));
  }

  /** Somebody may read old data from a leg of the region. */
  mayBeRead(region: number): boolean {
    const blind = this.#blind.get(region);
    if (blind === undefined) return false;
    if (
      this.#legs.differ(region) &&
      (this.#isStale(region) || this.#tables().some((table) => blind.has(table) || table.log.beganUnheard))
    )
      return true;
    this.#blind.delete(region);
    return false;
  }
}
