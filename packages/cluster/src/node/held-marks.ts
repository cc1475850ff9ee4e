import { RegionBitmap } from '@dmlog/bitmap';
import type { LazyClearOptions, LogParameters } from '@dmlog/log';
import { LazyClears, LazyClearTimer, MarkAhead, type RegionRuns } from '@dmlog/log/internal';
import type { ReplicatedState } from '../agreed/state.js';
import type { ClusterEffects } from '../cluster-effects.js';

/** After a failed flush of the legs, the next attempt comes this much later. */
const RETRY_MS = 1000;

/** See {@link HeldMarks.regions} and `LazyClears`. */
export interface KeptMarks {
  readonly held: RegionBitmap;
  readonly young: RegionBitmap;
  readonly old: RegionBitmap;
}

/**
 * One node's marks, and its lazy clears (rule: dirty too long is safe). A region that the kernel has cleared
 * stays marked for a while, and is released only after the legs were flushed.
 */
export class HeldMarks {
  /**
   * Regions that this node's kernel may be writing, or wrote a moment ago. The group knows them, or will, as
   * this node's marks.
   */
  readonly regions: RegionBitmap;
  readonly #lazy: LazyClears;
  readonly #timer: LazyClearTimer;
  readonly #ahead: MarkAhead;
  #retryAtMs = 0;
  /** The flush was begun after the last write of a mirror that is being suspended. */
  #flushIsLast = false;

  /** `kept`: memory that outlives the process, with what an earlier one held. */
  constructor(parameters: LogParameters, options: LazyClearOptions, kept: KeptMarks | null = null) {
    this.#timer = new LazyClearTimer(options);
    this.#ahead = new MarkAhead(parameters, options);
    const bitmap = () => new RegionBitmap(parameters.regionCount, { searchZeros: false });
    this.regions = kept?.held ?? bitmap();
    this.#lazy = new LazyClears(kept?.young ?? bitmap(), kept?.old ?? bitmap());
    // The process died between a release and its end: what is not held is not to be released.
    for (let r = this.#lazy.next(0); r >= 0; r = this.#lazy.next(r + 1)) {
      if (!this.regions.get(r)) this.#lazy.remove(r);
    }
  }

  /** Changes lazy clear from now on. */
  setLazyClear(options: LazyClearOptions): void {
    this.#timer.setOptions(options);
    this.#ahead.setOptions(options);
  }

  get lazyCount(): number {
    return this.#lazy.count;
  }

  /** Marks that needed no message because the node still had them. */
  get lazyHits(): number {
    return this.#lazy.hits;
  }

  /** The kernel is going to write the region. False if that is known. */
  add(region: number): boolean {
    this.#lazy.takeBack(region);
    return this.regions.set(region);
  }

  /**
   * `fresh` are new marks of the kernel. Where they continue a sequential run, this holds the regions that
   * follow and are in sync, and appends them.
   */
  addAhead(fresh: number[], { inSync, suspect }: ReplicatedState): void {
    for (const region of fresh) this.#ahead.missed(region);
    this.#ahead.plan(this.#lazy, (region) => {
      if (this.regions.get(region) || !inSync.get(region) || suspect.get(region)) return;
      // In this order: the next process drops a lazy clear of a region that is not held.
      this.#lazy.addAhead(region);
      this.regions.set(region);
      fresh.push(region);
    });
  }

  /** The regions that are kept for hot extents. */
  get pinned(): RegionRuns {
    return this.#lazy.pinned;
  }

  get isLazyClearOff(): boolean {
    return this.#timer.isOff;
  }

  /** None of these regions is released, until a later call leaves it out. */
  pin(runs: RegionRuns): void {
    this.#lazy.pin(runs);
  }

  /** Holds all pinned regions. Returns those that were not held. */
  addPinned(): number[] {
    const fresh: number[] = [];
    for (const [from, to] of this.#lazy.pinned)
      for (let region = from; region < to; region++) {
        if (this.regions.get(region)) continue;
        // In this order: the next process drops a lazy clear of a region that is not held.
        this.#lazy.add(region);
        this.regions.set(region);
        fresh.push(region);
      }
    return fresh;
  }

  /** Holds the region as if the kernel were writing it, even if it was cleared. */
  hold(region: number): void {
    this.#lazy.remove(region);
    this.regions.set(region);
  }

  /** The kernel has not been writing the region for a while. */
  clear(region: number): void {
    if (this.regions.get(region)) this.#lazy.add(region);
  }

  /** Cancels all lazy clears: their regions stay held. */
  keepAll(): void {
    for (let r = this.#lazy.next(0); r >= 0; r = this.#lazy.next(r + 1)) this.#lazy.remove(r);
  }

  clearAll(): void {
    const { regions } = this;
    for (let r = regions.nextOne(0); r >= 0; r = regions.nextOne(r + 1)) this.#lazy.add(r);
  }

  /** Starts to release the cleared regions, if lazy clear allows no delay or holds too many. */
  releaseIfUrgent(nowMs: number, effects: ClusterEffects): void {
    if (this.#timer.isUrgent(this.#lazy)) this.#release(nowMs, effects);
  }

  /** Called at each tick. Starts to release the cleared regions that are due. */
  sweep(nowMs: number, effects: ClusterEffects): void {
    if (nowMs >= this.#retryAtMs && this.#timer.sweep(this.#lazy, nowMs)) this.#release(nowMs, effects);
  }

  /** No write is under way any more: flushes the legs for the last time. */
  beginLastFlush(effects: ClusterEffects): void {
    this.#flushIsLast = !this.#lazy.releasing;
    this.#flush(effects);
  }

  /** The flush has ended. False if it was begun too early to be the last one, and is repeated. */
  isLastFlush(effects: ClusterEffects): boolean {
    this.#lazy.releasing = false;
    if (this.#flushIsLast) return true;
    this.beginLastFlush(effects);
    return false;
  }

  /**
   * The flush has ended. Returns the regions that are no longer marked. After a failure they stay marked, and
   * the flush is tried again.
   */
  flushed(done: boolean, nowMs: number): number[] {
    this.#lazy.releasing = false;
    const regions: number[] = [];
    if (!done) {
      this.#retryAtMs = nowMs + RETRY_MS;
      return regions;
    }
    for (let r = this.#lazy.nextOld(0); r >= 0; r = this.#lazy.nextOld(r + 1)) {
      this.#lazy.release(r);
      this.regions.clear(r);
      regions.push(r);
    }
    return regions;
  }

  /** The flush has ended, and this node is out of the group: nothing is released. */
  discardFlush(): void {
    this.#lazy.releasing = false;
  }

  /** Releases all regions, and returns them. */
  takeAll(): number[] {
    const taken: number[] = [];
    for (let r = this.regions.nextOne(0); r >= 0; r = this.regions.nextOne(r + 1)) taken.push(r);
    for (const region of taken) {
      this.regions.clear(region);
      this.#lazy.remove(region);
    }
    return taken;
  }

  check(): void {
    this.#lazy.check();
  }

  #release(nowMs: number, effects: ClusterEffects): void {
    if (this.#lazy.releasing || this.#lazy.count === 0 || nowMs < this.#retryAtMs) return;
    if (this.#lazy.oldCount === 0) this.#lazy.age();
    this.#flush(effects);
  }

  #flush(effects: ClusterEffects): void {
    if (this.#lazy.releasing) return;
    // No region may become old during a last flush either: that flush can outlast its suspend.
    this.#lazy.releasing = true;
    effects.flushLegs = true;
  }
}
