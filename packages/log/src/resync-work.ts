import type { RegionBitmap } from '@dmlog/bitmap';
import type { Effects } from './effects.js';
import type { KeptValues } from './kept-record.js';

/** The regions that a local log gives its kernel to recover: one at a time, in ascending order. */
export class ResyncWork {
  /** The region handed out for recovery, −1 if none. */
  lease = -1;
  /** Where the search for work goes on. */
  searchFrom = 0;
  readonly #regionCount: number;

  constructor(regionCount: number) {
    this.#regionCount = regionCount;
  }

  /** No region is handed out, and the search has not reached the end. */
  get maySearch(): boolean {
    return this.lease < 0 && this.searchFrom < this.#regionCount;
  }

  /** Hands out the next region that is not in sync, if there is one. */
  leaseNext(inSync: RegionBitmap): void {
    this.lease = inSync.nextZero(this.searchFrom);
    this.searchFrom = this.lease < 0 ? this.#regionCount : this.lease + 1;
  }

  /** A leg has failed: no region is handed out before the next RESUME (rule: no resync after a failure). */
  stop(): void {
    this.searchFrom = this.#regionCount;
  }

  /** Answers GET_RESYNC_WORK. */
  answer(effects: Effects): void {
    // The kernel recovers one region at a time. If it asks again, it lost the answer, and gets the same.
    if (this.lease < 0) effects.pair(0, 0);
    else effects.pair(1, this.lease);
  }

  /** Goes on where an earlier process ended. A lease whose region is in sync has ended. */
  restore({ lease, searchFrom }: KeptValues, inSync: RegionBitmap): void {
    this.searchFrom = Math.min(searchFrom, this.#regionCount);
    this.lease = lease >= 0 && lease < this.#regionCount && !inSync.get(lease) ? lease : -1;
  }
}
