import type { Coverage } from './coverage.js';
import type { Device } from './device.js';
import type { Mirror } from './kernel/mirror.js';
import type { Legs } from './legs.js';

/**
 * In a cluster one node knows of the loss, and the others have its message after so long at the latest,
 * unless they are out of touch.
 */
const TOLD_MS = 5000;

/**
 * Regions of which a leg has lost acknowledged writes, as it failed a flush. A kernel that takes them for in
 * sync reads either leg until its table is exchanged, and cannot be told before.
 *
 * No table that was made after the loss may do so. In a cluster that holds once the last node that was live
 * then has another table: until then the group tells all nodes the same (`ReplicatedState.stale`).
 */
export class LostWrites {
  readonly #legs: Legs;
  readonly #devices: readonly Device[];
  readonly #isStale: (region: number) => boolean;
  /** By region: when it was lost. */
  readonly #lostAtMs = new Map<number, number>();
  /** By region: tables that were live at the loss. */
  readonly #blind = new Map<number, ReadonlySet<Mirror>>();

  /** `isStale`: a group takes the region for in doubt, and tells its nodes that it is in sync. */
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
      const { nowMs } = this.#devices[0] as Device;
      for (const region of regions) {
        this.#blind.set(region, tables);
        this.#lostAtMs.set(region, nowMs);
      }
    };
  }

  #tables(): Mirror[] {
    return this.#devices.flatMap(({ kernel: { live } }) => (live === null ? [] : [live]));
  }

  /**
   * Another node may have cleared the region in the moment before it heard of the loss
   * (docs/concepts/guarantees.md).
   */
  mayBeUntold(region: number): boolean {
    const lostAtMs = this.#lostAtMs.get(region);
    if (lostAtMs === undefined) return false;
    if (this.#devices.length > 1 && (this.#devices[0] as Device).nowMs < lostAtMs + TOLD_MS) return true;
    this.#lostAtMs.delete(region);
    return false;
  }

  /** Somebody may read old data from a leg of the region. */
  mayBeRead(region: number): boolean {
    const blind = this.#blind.get(region);
    if (blind === undefined) return false;
    if (
      this.#legs.differ(region) &&
      (this.#isStale(region) || this.#tables().some((table) => blind.has(table)))
    )
      return true;
    this.#blind.delete(region);
    return false;
  }
}
