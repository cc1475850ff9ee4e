import { LoopDelays } from './loop-delays.js';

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
