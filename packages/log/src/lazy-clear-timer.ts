import type { LazyClears } from './lazy-clears.js';

/** How lazy clears behave; {@link LAZY_CLEAR_DEFAULT}. */
export interface LazyClearOptions {
  /**
   * The period. A region stays dirty for one to two periods after its CLEAR. 0: it becomes clean as soon as
   * the legs are flushed.
   */
  readonly milliseconds: number;
  /** Regions held dirty at most; past it the older ones are released early. */
  readonly regionsMax: number;
  /** So many bytes of the mirror at most are marked ahead of sequential writes. Absent or 0: none. */
  readonly markAheadBytes?: number;
}

export const LAZY_CLEAR_DEFAULT: LazyClearOptions = { milliseconds: 3000, regionsMax: 65_536 };

/** Decides when lazily cleared regions are to be released. */
export class LazyClearTimer {
  #options: LazyClearOptions;
  /** When the period ends; −1: none has begun. */
  #sweepAtMs = -1;

  constructor(options: LazyClearOptions) {
    this.#options = options;
  }

  /** The options apply from now on. */
  setOptions(options: LazyClearOptions): void {
    this.#options = options;
    // The period that began under the old options is abandoned.
    this.#sweepAtMs = -1;
  }

  /** Cleared regions are not held for a while, but released as soon as the legs are flushed. */
  get isOff(): boolean {
    return this.#options.milliseconds === 0;
  }

  /** Regions are to be released at once: there are too many, or lazy clear is off. */
  isUrgent(lazy: LazyClears): boolean {
    return this.isOff || lazy.count > this.#options.regionsMax;
  }

  /** Time has passed. True if the older generation is to be released now. */
  sweep(lazy: LazyClears, nowMs: number): boolean {
    if (lazy.count === 0) {
      this.#sweepAtMs = -1;
      return false;
    }
    const isOver = this.#sweepAtMs >= 0 && nowMs >= this.#sweepAtMs;
    if (this.#sweepAtMs >= 0 && (!isOver || lazy.releasing)) return false;
    this.#sweepAtMs = nowMs + this.#options.milliseconds;
    if (!isOver) return false;
    if (lazy.oldCount > 0) return true;
    lazy.age();
    return false;
  }
}
