/** The slots that are probed for one sequence number. */
const PROBED_SLOTS = 8;

/**
 * The sequence numbers of unanswered requests, in memory that outlives the process. The next daemon asks the
 * kernel to repeat them, however old they are; otherwise the kernel waits for 15 s (DM_ULOG_RETRY).
 *
 * A hash table without chains. If it is full, the newest number wins; {@link askAgain} reaches that number in
 * any case.
 */
export class PendingSeqs {
  readonly #words: Uint32Array;
  readonly #homes: number;

  /** `words` has more than 8 entries. They are zero, or as the previous process left them. */
  constructor(words: Uint32Array) {
    this.#words = words;
    this.#homes = words.length - PROBED_SLOTS + 1;
  }

  add(seq: number): void {
    const words = this.#words;
    const home = seq % this.#homes;
    let at = home;
    while (at < home + PROBED_SLOTS - 1 && words[at] !== 0) at++;
    words[at] = seq;
  }

  remove(seq: number): void {
    const words = this.#words;
    const home = seq % this.#homes;
    for (let at = home; at < home + PROBED_SLOTS; at++) if (words[at] === seq) words[at] = 0;
  }

  /** Returns the numbers that the previous process left, and empties the table. */
  take(): number[] {
    const left = [...this.#words.filter((seq) => seq !== 0)];
    this.#words.fill(0);
    return left;
  }
}
