import { SECTOR_BYTES } from '@dmlog/protocol';
import type { LazyClearOptions } from './lazy-clear-timer.js';
import type { LazyClears } from './lazy-clears.js';
import type { LogParameters } from './parameters.js';

/** A run is recognised when it is so long, and has come in more than one flush. */
const RUN_REGIONS_MIN = 3;
/** Regions of a run's first window. A window that was used up is doubled, any other is halved. */
const WINDOW_FIRST = 16;
const WINDOW_MAX = 256;
/** A run whose window shrinks below this has to be recognised anew. */
const WINDOW_MIN = 4;
/** A recognised run may skip so many regions: those that are dirty already cause no miss. */
const GAP_MAX = 4;
/** A window grows to this part of `markAheadBytes`, so that several writers get one each. */
const WINDOWS_PER_LIMIT = 4;
/** Runs that are followed at once, recognised or not. */
const RUNS = 16;
/** A recognised run keeps its place while so many scattered marks go by. */
const RUN_BONUS = 1024;
/** Misses that count between two plans. */
const MISSES_MAX = 256;
/** Regions in a block of 512 bytes. A window ends with its block, so that no write gets longer by it. */
const BLOCK_REGIONS = 4096;

/** Regions that are marked in sequence. Its window is `from..next-1`. */
interface Run {
  from: number;
  /** The region that misses next if the run goes on; −1: there is no run. */
  next: number;
  /** Regions so far, until the run is recognised. */
  length: number;
  /** Regions that the window may have; 0 until the run is recognised. */
  window: number;
  /** A new run takes the place with the lowest rank. */
  rank: number;
}

/**
 * Readahead for marks: recognises regions that are marked in sequence, and names the next ones, so that they
 * share one write or message (rule: dirty too long is safe).
 *
 * A region that is marked ahead is held like one that the kernel has just cleared. The kernel's MARK takes it
 * back at no cost, or lazy clear releases it.
 */
export class MarkAhead {
  readonly #regionCount: number;
  readonly #regionBytes: number;
  readonly #runs: readonly Run[] = Array.from({ length: RUNS }, () => ({
    from: -1,
    next: -1,
    length: 0,
    window: 0,
    rank: 0,
  }));
  /** Ascending: the kernel sends the marks of one flush newest first. */
  readonly #misses = new Uint32Array(MISSES_MAX);
  #missCount = 0;
  #clock = 0;
  /** Regions that may be marked ahead at once. */
  #limit = 0;

  constructor({ regionCount, regionSizeSectors }: LogParameters, options: LazyClearOptions) {
    this.#regionCount = regionCount;
    this.#regionBytes = regionSizeSectors * SECTOR_BYTES;
    this.setOptions(options);
  }

  /** The options apply from now on. Without lazy clear nothing would hold a window. */
  setOptions({ milliseconds, regionsMax, markAheadBytes = 0 }: LazyClearOptions): void {
    const regions = Math.min(regionsMax, Math.floor(markAheadBytes / this.#regionBytes));
    this.#limit = milliseconds === 0 ? 0 : regions;
  }

  /** The kernel's mark of this region costs a write or a message. */
  missed(region: number): void {
    if (this.#limit === 0 || this.#missCount === MISSES_MAX) return;
    const misses = this.#misses;
    let at = this.#missCount++;
    for (; at > 0 && (misses[at - 1] as number) > region; at--) misses[at] = misses[at - 1] as number;
    misses[at] = region;
  }

  /**
   * Call it before the misses are written or sent. `offer` gets each region that is worth marking with them.
   * It calls `lazy.addAhead` for those that it marks.
   */
  plan(lazy: LazyClears, offer: (region: number) => void): void {
    const misses = this.#misses;
    for (let i = 0; i < this.#missCount; i++) {
      const first = misses[i] as number;
      while (i + 1 < this.#missCount && misses[i + 1] === (misses[i] as number) + 1) i++;
      const { from, next } = this.#advance(first, misses[i] as number, lazy);
      for (let region = from; region < next; region++) offer(region);
    }
    this.#missCount = 0;
  }

  /** Regions `first..last` have missed: returns their run, with its new window. */
  #advance(first: number, last: number, lazy: LazyClears): Run {
    const known = this.#runAt(first);
    const run = known ?? this.#newRun();
    run.length = run.window > 0 ? 0 : run.length + last + 1 - first;
    if (known !== null) run.window = this.#nextWindow(run, first, lazy);
    const blockEnd = (Math.floor(last / BLOCK_REGIONS) + 1) * BLOCK_REGIONS;
    const room = Math.max(0, this.#limit - lazy.aheadCount);
    run.from = last + 1;
    run.next = Math.min(run.from + Math.min(run.window, room), blockEnd, this.#regionCount);
    run.rank = ++this.#clock + (run.window > 0 ? RUN_BONUS : 0);
    return run;
  }

  #nextWindow({ window, length, next }: Run, missed: number, lazy: LazyClears): number {
    if (window === 0) return length >= RUN_REGIONS_MIN ? WINDOW_FIRST : 0;
    // The window was released before the writer came to its end, or the writer has jumped over that.
    if (missed < next || lazy.isAhead(next - 1)) return window >= 2 * WINDOW_MIN ? window >> 1 : 0;
    const share = Math.max(WINDOW_FIRST, Math.floor(this.#limit / WINDOWS_PER_LIMIT));
    return Math.min(2 * window, share, WINDOW_MAX);
  }

  #runAt(region: number): Run | null {
    for (const run of this.#runs)
      if (region >= run.from && region <= run.next + (run.window > 0 ? GAP_MAX : 0)) return run;
    return null;
  }

  #newRun(): Run {
    let lowest = this.#runs[0] as Run;
    for (const run of this.#runs) if (run.rank < lowest.rank) lowest = run;
    lowest.length = 0;
    lowest.window = 0;
    return lowest;
  }
}
