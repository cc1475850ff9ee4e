import type { Effects } from '../effects.js';
import { type LazyClearOptions, LazyClearTimer } from '../lazy-clear-timer.js';
import { MarkAhead } from '../mark-ahead.js';
import type { RegionRuns } from '../region-runs.js';
import type { DiskCore } from './disk-core.js';
import type { LegRecord } from './leg-record.js';

/**
 * Holds regions that were cleared or marked ahead, and makes them clean after a flush of the legs (rule: legs
 * before clears).
 */
export class LazyRelease {
  readonly ahead: MarkAhead;
  readonly #lazyTimer: LazyClearTimer;
  /** The flush of the legs under way was begun after POSTSUSPEND. */
  #drainFlushing = false;
  /** All was in sync when the flush of the legs under way was begun. */
  #flushingAllInSync = false;
  /** The legs are to be flushed again at once. */
  #isFlushDue = false;
  readonly #core: DiskCore;
  readonly #legRecord: LegRecord;

  constructor(core: DiskCore, legRecord: LegRecord, options: LazyClearOptions) {
    this.#core = core;
    this.#legRecord = legRecord;
    this.#lazyTimer = new LazyClearTimer(options);
    this.ahead = new MarkAhead(core.log.parameters, options);
  }

  /** Marks the regions that follow a sequence of marks, and holds them. */
  planAhead(): void {
    this.ahead.plan(this.#core.lazy, this.#markAhead);
  }

  /** Makes these regions dirty, and keeps them so until a later call leaves them out. */
  pin(runs: RegionRuns): void {
    const core = this.#core;
    core.lazy.pin(runs);
    for (const [from, to] of runs)
      for (let region = from; region < to; region++) {
        if (!core.clean.get(region)) continue;
        // In this order: if the process dies in between, a clean region is held, and the next start mends that.
        core.lazy.add(region);
        core.clean.clear(region);
        core.shadow.dirtied(region);
      }
  }

  /** The kernel has cleared a region that is in sync and not clean. */
  hold(region: number, effects: Effects): void {
    const core = this.#core;
    if (core.doubts.staysDirty || core.doubts.lettersUnknown) return;
    core.lazy.add(region);
    if (this.#lazyTimer.isUrgent(core.lazy)) this.#beginRelease(effects);
  }

  /** All regions are in sync. Stale legs count as complete after the next flush. */
  flushStaleLegs(effects: Effects): void {
    if (this.#legRecord.hasStaleLegs) this.flushSoon(effects);
  }

  /** Flushes the legs now, or after the flush that is under way. */
  flushSoon(effects: Effects): void {
    if (this.#core.lazy.releasing) this.#isFlushDue = true;
    else this.#flushLegs(effects);
  }

  /** Begins a release if a period is over. */
  sweep(nowMs: number, effects: Effects): void {
    if (this.#lazyTimer.sweep(this.#core.lazy, nowMs)) this.#beginRelease(effects);
  }

  /** Flushes the legs of a suspended mirror. That flush covers every write, marked here or not. */
  flushSuspended(effects: Effects): void {
    this.#drainFlushing = true;
    this.#flushLegs(effects);
  }

  /** POSTSUSPEND was answered. A flush that is still under way does not cover the writes after a resume. */
  drainEnded(): void {
    this.#drainFlushing = false;
  }

  /** The legs were flushed, and no write was lost: the old generation becomes clean. */
  cleanOld(): void {
    const core = this.#core;
    for (let region = core.lazy.nextOld(0); region >= 0; region = core.lazy.nextOld(region + 1)) {
      // In this order: if the process dies in between, a clean region is still held, and the next start
      // mends that.
      core.clean.set(region);
      core.lazy.release(region);
      core.shadow.cleaned(region);
    }
    if (this.#drainFlushing && core.doubts.marksUnknown && !core.doubts.staysDirty) this.#cleanAllInSync();
    if (this.#flushingAllInSync) this.#legRecord.endCopy();
  }

  /** The flush of the legs has ended, with or without success. */
  flushEnded(): void {
    this.#core.lazy.releasing = false;
    this.#drainFlushing = false;
  }

  /** Begins the flush that {@link flushSoon} had to put off. False if there is none. */
  flushAgain(effects: Effects): boolean {
    if (!this.#isFlushDue) return false;
    this.#isFlushDue = false;
    this.#flushLegs(effects);
    return true;
  }

  /** With lazy clear off, regions that were cleared during a flush wait for no period. */
  releaseUnlessLazy(effects: Effects): void {
    if (this.#lazyTimer.isOff) this.#beginRelease(effects);
  }

  get isOff(): boolean {
    return this.#lazyTimer.isOff;
  }

  setLazyClear(options: LazyClearOptions): void {
    this.#lazyTimer.setOptions(options);
    this.ahead.setOptions(options);
  }

  readonly #markAhead = (region: number): void => {
    const core = this.#core;
    if (core.doubts.staysDirty || core.log.state !== 'live' || !core.clean.get(region)) return;
    // In this order: if the process dies in between, a clean region is held, and the next start mends that.
    core.lazy.addAhead(region);
    core.clean.clear(region);
    core.shadow.dirtied(region);
  };

  /** Begins to release the older generation: the legs are flushed first. */
  #beginRelease(effects: Effects): void {
    const core = this.#core;
    if (core.lazy.releasing || core.lazy.count === 0 || core.nowMs < core.retryAtMs) return;
    if (!core.imageGivenUp) this.#flushLegs(effects);
  }

  #flushLegs(effects: Effects): void {
    const core = this.#core;
    this.#flushingAllInSync = core.isAllInSync;
    if (core.lazy.oldCount === 0) core.lazy.age();
    core.lazy.releasing = true;
    effects.flushLegs = true;
  }

  /**
   * The mirror is suspended, and the legs were flushed since. So every region in sync is clean, even if its
   * mark was never received.
   */
  #cleanAllInSync(): void {
    const core = this.#core;
    // These were cleared since the flush began: the last CLEAR of a mirror comes after its POSTSUSPEND.
    core.lazy.removeAll();
    core.clean.copyFrom(core.inSync);
    core.shadow.cleanedMany(core.clean);
    // Last, so that a process that finds the copy half done does it again.
    core.doubts.marksUnknown = false;
    core.commit();
  }
}
