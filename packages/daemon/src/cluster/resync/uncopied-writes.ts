import type { Query } from './held-queries.js';

interface UncopiedWritesInit {
  /** Whether a read is in the mirror. Never rejects. */
  readonly hasReads: () => Promise<boolean>;
  /** Has the kernel ask again. */
  readonly repeat: (query: Query) => void;
}

/**
 * Puts off the writes to regions that the failed target of a rebuild may lack (rule: no read beside an uncopied write).
 * The suspend for the drop waits for them, so they pass once it has ended all reads.
 */
export class UncopiedWrites {
  readonly #init: UncopiedWritesInit;
  /** After PRESUSPEND the mirror takes new reads until its worker has ended a round (mirror_presuspend). */
  #hasEndedRound = false;
  /** Null: the kernel is not repeating a query. */
  #hasReads: boolean | null = null;

  constructor(init: UncopiedWritesInit) {
    this.#init = init;
  }

  /** `later`: the kernel will be made to repeat the query. */
  decide(query: Query, isSuspending: boolean): 'pass' | 'requeue' | 'later' {
    const hasReads = this.#hasReads;
    const takesReads = !isSuspending || !this.#hasEndedRound;
    this.#hasReads = null;
    // The kernel sends this query at most four times a second.
    this.#hasEndedRound = isSuspending;
    if (takesReads || hasReads === true) return 'requeue';
    if (hasReads === false) return 'pass';
    void this.#init.hasReads().then((found) => {
      this.#hasReads = found;
      this.#init.repeat(query);
    });
    return 'later';
  }
}
