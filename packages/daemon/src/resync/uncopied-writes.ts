import { isWorkersSleep } from '../local-failover/write-gate.js';

/** An IS_REMOTE_RECOVERING request. */
export interface WriteQuery {
  readonly seq: number;
  readonly port: number;
}

interface UncopiedWritesInit {
  /** Whether a read is in the mirror. Never rejects. */
  readonly hasReads: () => Promise<boolean>;
  /** Has the kernel ask again. */
  readonly repeat: (query: WriteQuery) => void;
}

/**
 * Puts off the writes to regions that the target of a rebuild may lack (rule: no read beside an uncopied write). A
 * suspend waits for them, so they pass once it has ended all reads.
 */
export class UncopiedWrites {
  readonly #init: UncopiedWritesInit;
  /** When a write was requeued during the suspend. Null: the worker has had other work since. */
  #idleSinceMs: number | null = null;
  /** After PRESUSPEND the mirror takes new reads until its worker is idle (mirror_presuspend). */
  #takesReads = true;
  /** Null: the kernel is not repeating a query. */
  #hasReads: boolean | null = null;

  constructor(init: UncopiedWritesInit) {
    this.#init = init;
  }

  /** Call it for each query of the worker, before {@link decide}. */
  observe(isSuspending: boolean, nowMs: number): void {
    const wasIdle = this.#idleSinceMs !== null && isWorkersSleep(nowMs - this.#idleSinceMs);
    this.#takesReads = !isSuspending || (this.#takesReads && !wasIdle);
    this.#idleSinceMs = null;
  }

  /** `later`: the kernel will be made to repeat the query. */
  decide(query: WriteQuery, isSuspending: boolean, nowMs: number): 'pass' | 'requeue' | 'later' {
    const hasReads = this.#hasReads;
    this.#hasReads = null;
    if (isSuspending) this.#idleSinceMs = nowMs;
    if (this.#takesReads || hasReads === true) return 'requeue';
    if (hasReads === false) return 'pass';
    void this.#init.hasReads().then((found) => {
      this.#hasReads = found;
      this.#init.repeat(query);
    });
    return 'later';
  }
}
