import type { Effects } from '@dmlog/log';
import { RequestType } from '@dmlog/protocol';

/** The kernel asks about a waiting write four times a second at most. So a suspend waits for up to a second. */
const QUERIES_OF_A_SUSPEND = 3;

/**
 * Whether the kernel's worker has slept between two queries. After requeued writes it does for 200 ms (dm-raid1.c,
 * delayed_wake). A shorter pause lies within one round, and a much longer one may be the wait for a lost reply.
 */
export const isWorkersSleep = (pauseMs: number): boolean => pauseMs >= 100 && pauseMs < 10_000;

/**
 * Keeps the writes of a table waiting while its reads go to the first leg. A failed FLUSH cannot do that: it
 * holds only writes to regions that are called in sync, and the kernel reads those from any leg.
 *
 * The gate answers that another node recovers the region. A suspend waits for such writes, so it has to open
 * then. PRESUSPEND may find no daemon. But a kernel that suspends no longer asks for resync work in each
 * round.
 */
export class WriteGate {
  #queries = 0;
  #lastQueryMs = 0;

  /** Changes the log's answer. False: the table is being suspended, and the gate has opened. */
  holds(type: number, effects: Effects): boolean {
    if (type === RequestType.GET_RESYNC_WORK) this.#queries = 0;
    if (type !== RequestType.IS_REMOTE_RECOVERING) return true;
    const nowMs = performance.now();
    if (this.#queries === 0 || isWorkersSleep(nowMs - this.#lastQueryMs)) this.#queries++;
    this.#lastQueryMs = nowMs;
    if (this.#queries >= QUERIES_OF_A_SUSPEND) return false;
    effects.pair(1, 0);
    return true;
  }
}
