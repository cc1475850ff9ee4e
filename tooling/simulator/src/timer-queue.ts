import type { Timer } from './virtual-time.js';

/** The timers of one simulated process. */
export class TimerQueue {
  #timers: Timer[] = [];
  nextAtMs = Number.POSITIVE_INFINITY;

  add(timer: Timer): void {
    this.#timers.push(timer);
    this.nextAtMs = Math.min(this.nextAtMs, timer.atMs);
  }

  remove(timer: Timer): void {
    this.#forget(timer);
    this.#findNext();
  }

  clear(): void {
    this.#timers = [];
    this.nextAtMs = Number.POSITIVE_INFINITY;
  }

  /** The first timer that is due, or null. A periodic timer is set again, any other is removed. */
  takeDue(now: number): Timer | null {
    if (now < this.nextAtMs) return null;
    let timer: Timer | undefined;
    for (let i = 0; timer === undefined && i < this.#timers.length; i++) {
      const one = this.#timers[i] as Timer;
      if (one.atMs <= now) timer = one;
    }
    if (timer === undefined) return null;
    if (timer.periodMs > 0) timer.atMs = now + timer.periodMs;
    else this.#forget(timer);
    this.#findNext();
    return timer;
  }

  #forget(timer: Timer): void {
    const at = this.#timers.indexOf(timer);
    if (at >= 0) this.#timers.splice(at, 1);
  }

  #findNext(): void {
    let next = Number.POSITIVE_INFINITY;
    for (const { atMs } of this.#timers) next = Math.min(next, atMs);
    this.nextAtMs = next;
  }
}
