import type { RegionBitmap } from '@dmlog/bitmap';
import { type RegionRuns, runsHave } from './region-runs.js';

/**
 * Regions that the kernel has cleared and the log still keeps dirty (rule: dirty too long is safe).
 *
 * There are two generations. A cleared region enters `young`. Each period releases what is `old`, and then
 * makes `young` old. So a region stays dirty for one to two periods after its last CLEAR, at the cost of one
 * bit operation, and no queue can fill up.
 *
 * The legs are flushed before the old generation is released. Nothing is added to it during that flush, so
 * that every region in it was cleared before the flush began.
 *
 * A region of a hot extent is *pinned*: it is written past the log, so it stays young and is never released.
 *
 * Invariants: (1) a region is in at most one generation; (2) nothing is added to `old` while `releasing`;
 * (3) no pinned region is old.
 */
export class LazyClears {
  #young: RegionBitmap;
  #old: RegionBitmap;
  /** A flush of the legs is under way, on behalf of `old`. */
  releasing = false;
  #hits = 0;
  /** Held regions that the kernel has not marked yet: see `MarkAhead`. */
  readonly #ahead = new Set<number>();
  #pinned: RegionRuns = [];
  /** Young regions that are pinned. */
  #pinnedCount = 0;

  /** The two bitmaps need `searchOnes`. Regions that they hold count as young again. */
  constructor(young: RegionBitmap, old: RegionBitmap) {
    this.#young = young;
    this.#old = old;
    for (let r = old.nextOne(0); r >= 0; r = old.nextOne(r + 1)) {
      young.set(r);
      old.clear(r);
    }
  }

  /** Regions that wait for their release, in both generations. */
  get count(): number {
    return this.#young.count + this.#old.count - this.#pinnedCount;
  }

  get pinned(): RegionRuns {
    return this.#pinned;
  }

  /** Pins these regions and no others. Those that were pinned before count as cleared just now. */
  pin(runs: RegionRuns): void {
    this.#pinned = runs;
    this.#keepPinnedYoung();
    this.#pinnedCount = runs.reduce((sum, [from, to]) => sum + this.#young.countRange(from, to), 0);
    for (const region of this.#ahead) if (runsHave(runs, region)) this.#ahead.delete(region);
  }

  #keepPinnedYoung(): void {
    const old = this.#old;
    for (const [from, to] of this.#pinned)
      for (let r = old.nextOne(from); r >= 0 && r < to; r = old.nextOne(r + 1)) {
        this.#young.set(r);
        old.clear(r);
      }
  }

  /** Marks of regions that were held: none of them needed a write. */
  get hits(): number {
    return this.#hits;
  }

  get oldCount(): number {
    return this.#old.count;
  }

  /** Regions that are held and were never written. */
  get aheadCount(): number {
    return this.#ahead.size;
  }

  isAhead(region: number): boolean {
    return this.#ahead.has(region);
  }

  /** Holds a region that the kernel is expected to mark soon. */
  addAhead(region: number): void {
    this.add(region);
    this.#ahead.add(region);
  }

  /** Whether the region waits for its release. */
  has(region: number): boolean {
    return (this.#young.get(region) || this.#old.get(region)) && !runsHave(this.#pinned, region);
  }

  /**
   * The region was cleared just now, and its time begins anew. If it waits for the flush under way, that
   * covers it.
   */
  add(region: number): void {
    if (this.releasing && this.#old.get(region)) return;
    // In this order: if the process dies in between, the region is in both, and the next start mends that.
    if (this.#young.set(region) && runsHave(this.#pinned, region)) this.#pinnedCount++;
    if (!this.releasing) this.#old.clear(region);
  }

  /** The region was marked again: it is not to be released. */
  takeBack(region: number): void {
    if (this.remove(region)) this.#hits++;
  }

  /** The region is not to be released. True if it was held. */
  remove(region: number): boolean {
    if (this.#ahead.size > 0) this.#ahead.delete(region);
    const wasYoung = this.#young.count > 0 && this.#young.clear(region);
    if (wasYoung && runsHave(this.#pinned, region)) this.#pinnedCount--;
    const wasOld = this.#old.count > 0 && this.#old.clear(region);
    return wasYoung || wasOld;
  }

  /** Nothing is held any more, and nothing released. */
  removeAll(): void {
    for (let region = this.next(0); region >= 0; region = this.next(region + 1)) this.remove(region);
  }

  /** One period is over: young regions are old now. Only when nothing is old. */
  age(): void {
    const empty = this.#old;
    this.#old = this.#young;
    this.#young = empty;
    this.#keepPinnedYoung();
  }

  /** The next old region at or after `from`, or −1. */
  nextOld(from: number): number {
    return this.#old.nextOne(from);
  }

  /** The next region held at or after `from`, or −1. */
  next(from: number): number {
    const [young, old] = [this.#young.nextOne(from), this.#old.nextOne(from)];
    return young < 0 || (old >= 0 && old < young) ? old : young;
  }

  /** An old region is no longer held. */
  release(region: number): void {
    this.#ahead.delete(region);
    this.#old.clear(region);
  }

  /** Holds only what is in sync and not clean: anything else is held by mistake. */
  keepOnly(inSync: RegionBitmap, clean: RegionBitmap): void {
    for (let r = this.#young.nextOne(0); r >= 0; r = this.#young.nextOne(r + 1)) {
      if (clean.get(r) || !inSync.get(r)) this.remove(r);
    }
  }

  /** Throws when an invariant of this class does not hold. For tests: the cost grows with the bitmaps. */
  check(): void {
    for (let r = this.#young.nextOne(0); r >= 0; r = this.#young.nextOne(r + 1)) {
      if (this.#old.get(r)) throw new Error(`region ${r} is in both generations of lazy clears`);
    }
    for (const [from, to] of this.#pinned)
      if (this.#old.countRange(from, to) > 0) throw new Error(`a pinned region from ${from} on is old`);
  }
}
