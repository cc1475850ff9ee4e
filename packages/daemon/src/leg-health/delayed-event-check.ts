import { type EventCounts, judgeEvents } from '../devices/mirror-events.js';
import type { Legs } from '../devices/opened-store.js';

/** The kernel raises its event after it has the reply. The delay also bounds what `dmsetup status` costs. */
const DELAY_MS = 2000;

interface Watched {
  readonly legs: Legs | null;
  /** The events that the log has judged. Null: it is not live, not in sync, or knows of a failure. */
  readonly judged: () => EventCounts | null;
  /** No check can begin now. */
  readonly isBusy: () => boolean;
  /** Makes the log judge the events. This class only raises a suspicion. */
  readonly check: () => void;
}

/**
 * Finds a failed fsync when no flush of the legs is due (rule: a failed flush is not forgotten). The kernel
 * clears no region after such a failure, so lazy clear may never flush again. The only request that hints at
 * it is a GET_SYNC_COUNT to a log that is in sync (dm-raid1.c: do_failures, do_recovery).
 */
export class DelayedEventCheck {
  readonly #watched: Watched;
  #timer: NodeJS.Timeout | null = null;
  #closed = false;

  constructor(watched: Watched) {
    this.#watched = watched;
  }

  /** The kernel has asked for the sync count, or may have asked the previous daemon. */
  checkSoon(): void {
    if (this.#timer !== null || this.#judged === null) return;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      if (this.#judged !== null) this.#check();
    }, DELAY_MS).unref();
  }

  close(): void {
    this.#closed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  get #judged(): EventCounts | null {
    const { legs, judged } = this.#watched;
    return this.#closed || legs?.mirror === undefined ? null : judged();
  }

  /** The legs' letters are not read, because that makes the kernel ask for the sync count again. */
  #check(): void {
    const { legs, isBusy, check } = this.#watched;
    legs?.mirror?.((_error, mirror) => {
      const judged = this.#judged;
      if (mirror === null || judged === null || !judgeEvents(judged, mirror, true).hasFailed) return;
      if (isBusy()) this.checkSoon();
      else check();
    });
  }
}
