/** Milliseconds between ticks. The timer runs only while a log needs ticks. */
export const TICK_MS = 100;

/** Calls `tick` every {@link TICK_MS} until it returns false. */
export class Ticker {
  /** How late the ticks ran. */
  readonly delays = new LoopDelays();
  readonly #tick: (nowMs: number) => boolean;
  #timer: NodeJS.Timeout | null = null;
  #paused = false;

  constructor(tick: (nowMs: number) => boolean) {
    this.#tick = tick;
  }

  /** An arrow function, because logs get it as a callback. */
  readonly start = (): void => {
    if (this.#timer !== null || this.#paused) return;
    let dueMs = performance.now() + TICK_MS;
    this.#timer = setInterval(() => {
      this.delays.note(dueMs, performance.now());
      this.now();
      // An interval begins anew when its callback has ended.
      dueMs = performance.now() + TICK_MS;
    }, TICK_MS);
  };

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
  }

  /** No tick until {@link resume}, even if a log asks for one. */
  pause(): void {
    this.#paused = true;
    this.stop();
  }

  resume(): void {
    this.#paused = false;
    this.start();
  }

  get isPaused(): boolean {
    return this.#paused;
  }

  /** Runs one tick at once. */
  now(): void {
    if (!this.#tick(performance.now())) this.stop();
  }
}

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
  measure(): Promise<void> {
    const dueMs = performance.now() + 1;
    return new Promise((resolve) => {
      setTimeout(() => {
        this.note(dueMs, performance.now());
        resolve();
      }, 1);
    });
  }
}
