import { RegionBitmap } from '@dmlog/bitmap';
import { type Entry, EntryType } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';

/**
 * After a failed flush a leg may have lost everything that was written since the last good one, and no later
 * flush reports that (rule: a failed flush is not forgotten). What this node has marked then stays marked
 * until its table is suspended, and is in doubt for the group from then on.
 *
 * The legs are shared, and a leg may report a failure to one node only. So this node also marks what other
 * nodes have marked, what they have cleared since this node's last good flush, and what they are copying.
 */
export class LostWrites {
  /** Regions that other nodes have cleared since this node's last good flush. */
  #cleared: RegionBitmap;
  /**
   * Regions that other nodes cleared between the last two good flushes. The last flush may have passed a leg
   * before the region was cleared.
   */
  #clearedBefore: RegionBitmap;
  #arePossible: boolean;
  #hasRegionsToMark: boolean;

  /** `arePossible`: a flush failed in an earlier process, with the same table. */
  constructor(regionCount: number, arePossible: boolean) {
    this.#cleared = new RegionBitmap(regionCount, { searchZeros: false });
    this.#clearedBefore = new RegionBitmap(regionCount, { searchZeros: false });
    this.#arePossible = arePossible;
    this.#hasRegionsToMark = arePossible;
  }

  /** A flush has failed since the table was resumed. */
  get arePossible(): boolean {
    return this.#arePossible;
  }

  /** What other nodes have written is still to be marked. */
  get hasRegionsToMark(): boolean {
    return this.#hasRegionsToMark;
  }

  recordFailure(): void {
    this.#arePossible = true;
    this.#hasRegionsToMark = true;
  }

  /** The table was suspended. */
  reset(): void {
    this.#arePossible = false;
    this.#hasRegionsToMark = false;
  }

  /**
   * Another node's message was applied while this node's mirror was in use. True if that node has cleared
   * regions. A leg may have lost them before, and reported it to an fsync of this node's kernel; the other
   * node's flush then succeeded.
   */
  recordClears(entries: readonly Entry[]): boolean {
    let hasCleared = false;
    for (const { type, words } of entries) {
      if (type !== EntryType.UNMARK) continue;
      hasCleared = true;
      for (const region of words) this.#cleared.set(region);
    }
    return hasCleared;
  }

  /** A flush of the legs was good, or this node's kernel has seen no leg fail. */
  flushed(): void {
    const settled = this.#clearedBefore;
    for (let r = settled.nextOne(0); r >= 0; r = settled.nextOne(r + 1)) settled.clear(r);
    this.#clearedBefore = this.#cleared;
    this.#cleared = settled;
  }

  /**
   * Regions that this node holds since the failure, and that other nodes are still copying. Marks do not keep
   * these in doubt, as they are not in sync yet.
   */
  copiedElsewhere(state: ReplicatedState, nodeId: number, held: RegionBitmap): number[] {
    if (!this.#arePossible) return [];
    const others = [...state.nodes.values()].filter((node) => node.nodeId !== nodeId);
    return others.flatMap(({ leases }) => leases.filter((r) => held.get(r) && state.work.get(r)));
  }

  /** Regions that other nodes have written, or copied, since the last good flush. The caller marks them. */
  takeRegionsToMark(state: ReplicatedState, nodeId: number): number[] {
    this.#hasRegionsToMark = false;
    const regions = new Set<number>();
    const written = [this.#cleared, this.#clearedBefore];
    for (const node of state.nodes.values()) {
      if (node.nodeId === nodeId) continue;
      written.push(node.marks);
      for (const region of node.leases) regions.add(region);
    }
    for (const some of written) {
      // What is not in sync is copied anyway.
      for (let r = some.nextOne(0); r >= 0; r = some.nextOne(r + 1)) if (state.inSync.get(r)) regions.add(r);
    }
    this.flushed();
    this.flushed();
    return [...regions];
  }
}
