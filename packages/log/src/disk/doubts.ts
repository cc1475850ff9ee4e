/** Flags of the kept record. Append only. */
const KEPT_MARKS_UNKNOWN = 1;
const KEPT_REFUSED = 2;
const KEPT_FLUSH_FAILED = 4;
const KEPT_WRITES_LOST = 8;
const KEPT_FIRST_LEG_UNTRUSTED = 16;
const KEPT_LEG_MISSING = 32;
const KEPT_ONE_LEG = 64;
const KEPT_FLUSH_UNCONFIRMED = 128;
const KEPT_NO_HOT_WRITES = 256;
const KEPT_HOT_UNCONFIRMED = 512;
const KEPT_LEG_LEAVING = 1024;
const KEPT_TRACKS_AGAIN = 2048;
/** The last four bits before those of `CoreLog`: 0, a failed leg's place plus one, or one of the next two values. */
const KEPT_CAUSE_SHIFT = 12;
const FAILED_READ = 0xe;
const SEVERAL_LEGS = 0xf;

/** The reasons for which a disk log distrusts its marks, its log device or its legs. */
export class Doubts {
  /**
   * The kernel goes on with a log whose daemon died. It may have marked regions that this daemon does not
   * know, and will not mark them again. So every region is dirty on the device, in sync or not, until the
   * kernel clears it, or POSTSUSPEND says that no write is under way.
   */
  marksUnknown = false;
  /**
   * A leg may have failed before this log began, and would raise no further event. So CLEARs are ignored. The daemon
   * reads the legs' letters when the table ends.
   */
  lettersUnknown = false;
  deviceStatus: 'A' | 'D' | 'F' = 'A';
  /** The image is of a kind that must not be overwritten: nothing is ever written. */
  refused = false;
  /**
   * A FLUSH was answered with an error. The kernel then holds its writes or lets them through, for as long as
   * its table lives, and does not report legs that fail (dm-raid1.c, do_failures). What it clears from then
   * on stays dirty.
   */
  flushFailed = false;
  /**
   * A leg failed a flush, and may have lost earlier writes. A later flush that succeeds proves nothing (rule:
   * a failed flush is not forgotten). What is dirty stays so until another table has copied it, as in the
   * kernel's own log (`flush_failed`, dm-log.c).
   */
  writesLost = false;
  /** The first leg may be the one without the data: nothing is copied from it. */
  firstLegUntrusted = false;
  untrustedReason: string | null = null;
  /**
   * The mirror goes on without a leg that is to come back. The dirty regions are what that leg lacks, so
   * nothing becomes clean before the next table.
   */
  legMissing = false;
  /** A leg with all data is on record as stale, because the next table will lack it. */
  legLeaving = false;
  /** The record has lost `tracksLegs` only for its survivors, and gets it back if they are withdrawn. */
  tracksAgain = false;
  /** There is no leg to copy to. */
  oneLeg = false;
  /** See `DiskLog.isFlushUnconfirmed`. */
  flushUnconfirmed = false;
  /**
   * The log has direct writes, and no write can have bypassed it unchecked. False also if an older daemon has
   * served the log.
   */
  noHotWrites = false;
  /** {@link writesLost} was set because the outcome of hot writes is unknown, and not for a failure. */
  hotUnconfirmed = false;
  /** What the daemon knows of the cause of {@link writesLost}, as the kept flags have it. */
  #cause = 0;

  /** See `DiskLog.failedLeg`. */
  get failedLeg(): number | null {
    return this.#cause === 0 || this.#cause >= FAILED_READ ? null : this.#cause - 1;
  }

  addFailedLeg(place: number): void {
    const isOnlyLeg = this.#cause === 0 || this.isOnlyUnread || this.failedLeg === place;
    this.#cause = isOnlyLeg ? place + 1 : SEVERAL_LEGS;
  }

  /** See `DiskLog.isOnlyUnread`. */
  get isOnlyUnread(): boolean {
    return this.#cause === FAILED_READ;
  }

  set isOnlyUnread(isIt: boolean) {
    if (this.#cause === 0 || this.isOnlyUnread) this.#cause = isIt ? FAILED_READ : 0;
  }

  /** The flags as the kept record has them. */
  get keptFlags(): number {
    return (
      (this.marksUnknown ? KEPT_MARKS_UNKNOWN : 0) |
      (this.refused ? KEPT_REFUSED : 0) |
      (this.flushFailed ? KEPT_FLUSH_FAILED : 0) |
      (this.writesLost ? KEPT_WRITES_LOST : 0) |
      (this.firstLegUntrusted ? KEPT_FIRST_LEG_UNTRUSTED : 0) |
      (this.legMissing ? KEPT_LEG_MISSING : 0) |
      (this.oneLeg ? KEPT_ONE_LEG : 0) |
      (this.flushUnconfirmed ? KEPT_FLUSH_UNCONFIRMED : 0) |
      (this.noHotWrites ? KEPT_NO_HOT_WRITES : 0) |
      (this.hotUnconfirmed ? KEPT_HOT_UNCONFIRMED : 0) |
      (this.legLeaving ? KEPT_LEG_LEAVING : 0) |
      (this.tracksAgain ? KEPT_TRACKS_AGAIN : 0) |
      (this.#cause << KEPT_CAUSE_SHIFT)
    );
  }

  /**
   * Takes over the flags of an earlier process. `lostMarks`: a bitmap of clean or held regions was damaged.
   */
  restore(flags: number, lostMarks: boolean): void {
    // Otherwise a region that is neither clean nor known to be held would count as marked for ever.
    this.marksUnknown = lostMarks || (flags & KEPT_MARKS_UNKNOWN) !== 0;
    this.refused = (flags & KEPT_REFUSED) !== 0;
    this.flushFailed = (flags & KEPT_FLUSH_FAILED) !== 0;
    this.writesLost = (flags & KEPT_WRITES_LOST) !== 0;
    this.firstLegUntrusted = (flags & KEPT_FIRST_LEG_UNTRUSTED) !== 0;
    this.legMissing = (flags & KEPT_LEG_MISSING) !== 0;
    this.oneLeg = (flags & KEPT_ONE_LEG) !== 0;
    this.flushUnconfirmed = (flags & KEPT_FLUSH_UNCONFIRMED) !== 0;
    this.noHotWrites = (flags & KEPT_NO_HOT_WRITES) !== 0;
    this.hotUnconfirmed = (flags & KEPT_HOT_UNCONFIRMED) !== 0;
    this.legLeaving = (flags & KEPT_LEG_LEAVING) !== 0;
    this.tracksAgain = (flags & KEPT_TRACKS_AGAIN) !== 0;
    this.#cause = (flags >>> KEPT_CAUSE_SHIFT) & SEVERAL_LEGS;
    if (this.refused) this.deviceStatus = 'D';
  }

  /** No region is copied before the next table. For `writesLost` see the rule: no resync after a failure. */
  get forbidsCopies(): boolean {
    return this.firstLegUntrusted || this.oneLeg || this.writesLost;
  }

  /** Nothing becomes clean any more before the next table. */
  get staysDirty(): boolean {
    return this.flushFailed || this.writesLost || this.legMissing;
  }
}
