/** So many places are looked at for one number. */
const PLACES = 8;

/**
 * Numbers of requests that are owed an answer, in memory that outlives the process. The next daemon asks the
 * kernel to repeat them, however old they are; otherwise the kernel waits for 15 s (DM_ULOG_RETRY).
 *
 * A hash table without chains. If it is full, the newest number wins; {@link askAgain} reaches that number in
 * any case.
 */
export class OwedAnswers {
  readonly #words: Uint32Array;
  readonly #homes: number;

  /** `words` are all zero, or what another process left there: more than 8. */
  constructor(words: Uint32Array) {
    this.#words = words;
    this.#homes = words.length - PLACES + 1;
  }

  add(seq: number): void {
    const words = this.#words;
    const home = seq % this.#homes;
    let at = home;
    while (at < home + PLACES - 1 && words[at] !== 0) at++;
    words[at] = seq;
  }

  remove(seq: number): void {
    const words = this.#words;
    const home = seq % this.#homes;
    for (let at = home; at < home + PLACES; at++) if (words[at] === seq) words[at] = 0;
  }

  /** What another process left; forgotten with this call. */
  take(): number[] {
    const left = [...this.#words.filter((seq) => seq !== 0)];
    this.#words.fill(0);
    return left;
  }
}
