import { RegionBitmap } from '@dmlog/bitmap';
import type { CoreLog } from '../core-log.js';
import { LazyClears } from '../lazy-clears.js';
import type { ShadowImage } from '../shadow-image.js';
import { Doubts } from './doubts.js';

/** Least time before a failed flush of the legs, or a failed write of clears, is tried again. */
export const RETRY_MS = 1000;

type LogView = Pick<CoreLog, 'state' | 'parameters' | 'regionCount'>;

/** What the parts of a disk log share: its bitmaps, its doubts and the time. */
export class DiskCore {
  readonly shadow: ShadowImage;
  lazy = new LazyClears(new RegionBitmap(0), new RegionBitmap(0));
  /**
   * Time of the last tick. It does not advance while no ticks are needed, so deadlines are set only in ticks.
   */
  nowMs = 0;
  /**
   * After a failed flush of the legs or write of clears: when to try again. The next tick sets it; 0: at
   * once.
   */
  retryAtMs = 0;
  /** POSTSUSPEND has come and is not answered yet: see `Drain`. */
  draining = false;
  /**
   * RESUME waits for the write of a record that leg failover relies on. The next process would find the old
   * record, so it has to begin the RESUME anew.
   */
  awaitsRecord = false;
  /** See `DiskLog.isAheadOfLeg`. */
  isAheadOfLeg = false;
  /** The log's own bitmaps, once it has taken them. */
  inSync = new RegionBitmap(0);
  clean = new RegionBitmap(0);
  readonly doubts = new Doubts();
  readonly log: LogView;
  /** Keeps the log's state and {@link doubts} for the next process. */
  readonly commit: () => void;

  constructor(log: LogView, shadow: ShadowImage, commit: () => void) {
    this.log = log;
    this.shadow = shadow;
    this.commit = commit;
  }

  get isAllInSync(): boolean {
    return this.inSync.count === this.log.regionCount;
  }

  retryLater(): void {
    this.retryAtMs = this.nowMs + RETRY_MS;
  }

  /** The legs may differ in every dirty region. None becomes clean before another table has copied it. */
  loseWrites(): void {
    this.doubts.writesLost = true;
    this.doubts.isOnlyUnread = false;
    // Commit before the held regions are dropped: the next daemon would release those that it finds held.
    this.commit();
    this.lazy.removeAll();
  }

  /**
   * POSTSUSPEND is answered. The log of another table may own the image now, and clears of this log would
   * wipe out its marks. The last CLEARs of a mirror come after POSTSUSPEND: they wait for the next RESUME of
   * this log, or end with it.
   */
  get imageGivenUp(): boolean {
    return this.log.state === 'suspended' && !this.draining;
  }
}
