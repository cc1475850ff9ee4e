/** A limit that an operator has raised takes effect after this time at the latest. */
export const PAUSE_MS_MAX = 1000;

/** Keeps the background copies of one mirror within their limits. The caller brings the time. */
export class Pace {
  /** What was copied, and the limit has not allowed yet. */
  #owedBytes = 0;
  #atMs = 0;
  #restsUntilMs = 0;

  /** How long to wait before asking again; 0: a copy may begin. `bytesPerSecond` 0: no limit. */
  waitMs(nowMs: number, bytesPerSecond: number): number {
    const allowed = bytesPerSecond === 0 ? this.#owedBytes : ((nowMs - this.#atMs) * bytesPerSecond) / 1000;
    this.#owedBytes = Math.max(0, this.#owedBytes - allowed);
    this.#atMs = nowMs;
    const owedMs = this.#owedBytes === 0 ? 0 : (this.#owedBytes * 1000) / bytesPerSecond;
    return Math.ceil(Math.min(PAUSE_MS_MAX, Math.max(owedMs, this.#restsUntilMs - nowMs)));
  }

  /** A copy begins, right after {@link waitMs} has said 0. */
  began(bytes: number): void {
    this.#owedBytes += bytes;
  }

  /** A copy has ended that a read or write waited for. The next is likely to follow, and comes first. */
  endedUrgent(beganMs: number, nowMs: number): void {
    this.#restsUntilMs = Math.max(this.#restsUntilMs, nowMs + Math.min(PAUSE_MS_MAX, nowMs - beganMs));
  }

  /** A background copy has ended. Copies may take `percent` of the time. */
  ended(beganMs: number, nowMs: number, percent: number): void {
    const restMs = (nowMs - beganMs) * (100 / Math.max(1, Math.min(100, percent)) - 1);
    this.#restsUntilMs = Math.max(this.#restsUntilMs, nowMs + Math.min(PAUSE_MS_MAX, restMs));
  }
}
