import type { DiskLog } from '@dmlog/log';
import { judgeEvents } from '../device/mirror-events.js';
import type { Legs } from './served.js';

/** The kernel raises its event after it has the reply. The delay also bounds what `dmsetup status` costs. */
const DELAY_MS = 2000;

interface Watched {
  readonly disk: DiskLog;
  readonly legs: Legs;
  /** No flush of the legs can be begun now. */
  readonly isBusy: () => boolean;
  /** Flushes the legs. That flush judges the events; the watch only suspects. */
  readonly flushLegs: () => void;
}

/**
 * Finds a failed fsync when no flush of the legs is due (rule: a failed flush is not forgotten). The kernel
 * clears no region after such a failure, so lazy clear may never flush again. The only request that tells is
 * a GET_SYNC_COUNT to a log that is in sync (dm-raid1.c: do_failures, do_recovery).
 */
export class EventWatch {
  readonly #watched: Watched;
  #timer: NodeJS.Timeout | null = null;
  #closed = false;

  constructor(watched: Watched) {
    this.#watched = watched;
  }

  /** The kernel has asked for the sync count, or may have asked the daemon before this one. */
  lookSoon(): void {
    if (this.#timer !== null || !this.#seemsWell) return;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      if (this.#seemsWell) this.#look();
    }, DELAY_MS).unref();
  }

  close(): void {
    this.#closed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  get #seemsWell(): boolean {
    const { disk } = this.#watched;
    if (this.#closed || disk.state !== 'live') return false;
    return disk.inSyncCount === disk.regionCount && disk.needsTable === null;
  }

  /** Without the legs' letters: reading them makes the kernel ask for the sync count again. */
  #look(): void {
    const { disk, legs, isBusy, flushLegs } = this.#watched;
    legs.mirror?.((_error, mirror) => {
      if (mirror === null || !this.#seemsWell || !judgeEvents(disk.notes, mirror, true).hasFailed) return;
      if (isBusy()) this.lookSoon();
      else flushLegs();
    });
  }
}
