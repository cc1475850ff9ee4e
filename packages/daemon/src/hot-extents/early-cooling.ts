/** Cooling waits for writes, which the mirror may hold for the very reload that waits here. */
const COOLING_MS_MAX = 1000;

/**
 * Delays the suspend for a local reload until no extent is hot. Afterwards they could cool only through the mirror,
 * which would then take reads too, and a rebuild's writes would wait for another reload (`RebuildGate`). Pure.
 */
export class EarlyCooling {
  /** No extent may be hot until the next resume. */
  isWanted = false;
  #waiting: { readonly repeat: () => void; readonly untilMs: number } | null = null;

  /**
   * For the PRESUSPEND of a reload. True: it has to wait, and `repeat` is called later.
   *
   * @param canCool some extent is hot, and no failure is known.
   */
  defers(canCool: boolean, repeat: () => void, nowMs: number): boolean {
    if (this.isWanted || !canCool) return false;
    this.isWanted = true;
    this.#waiting = { repeat, untilMs: nowMs + COOLING_MS_MAX };
    return true;
  }

  /** Call it after each poll. */
  check(canCool: boolean, nowMs: number): void {
    const waiting = this.#waiting;
    if (waiting === null || (canCool && nowMs < waiting.untilMs)) return;
    this.#waiting = null;
    waiting.repeat();
  }
}
