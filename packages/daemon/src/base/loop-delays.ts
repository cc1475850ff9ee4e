import { sleep } from '@dmlog/base';

/** Upper bounds in seconds. Timers count in milliseconds, so less than 2 ms is no delay. */
const BOUNDS_SECONDS = [0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 15] as const;

/**
 * How late timers ran, which is how long a request may have waited for the event loop. Measured on timers
 * that run anyway. Node's own monitor would wake an idle daemon a hundred times a second.
 */
export class LoopDelays {
  readonly boundsSeconds: readonly number[] = BOUNDS_SECONDS;
  readonly #buckets = new Array<number>(BOUNDS_SECONDS.length + 1).fill(0);
  #seconds = 0;

  /** The count of each bucket, not cumulative. The last bucket has no bound. */
  get buckets(): readonly number[] {
    return this.#buckets;
  }

  get sumSeconds(): number {
    return this.#seconds;
  }

  /** Records that a timer which was due at `dueMs` ran at `nowMs`. */
  note(dueMs: number, nowMs: number): void {
    const seconds = Math.max(0, nowMs - dueMs) / 1000;
    const bound = BOUNDS_SECONDS.findIndex((each) => seconds <= each);
    const bucket = bound < 0 ? BOUNDS_SECONDS.length : bound;
    this.#buckets[bucket] = (this.#buckets[bucket] as number) + 1;
    this.#seconds += seconds;
  }

  /** Takes one sample, with a timer of its own. */
  async measure(): Promise<void> {
    const dueMs = performance.now() + 1;
    await sleep(1);
    this.note(dueMs, performance.now());
  }
}
