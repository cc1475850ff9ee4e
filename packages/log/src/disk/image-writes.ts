import { RegionBitmap } from '@dmlog/bitmap';
import { Errno, type FrameView } from '@dmlog/protocol';
import { type Effects, ReplyKind, Waiters } from '../effects.js';
import type { DiskCore } from './disk-core.js';
import type { LegRecord } from './leg-record.js';

/**
 * The writes to the log device, one at a time, and the requests that wait for them (rule: flush means
 * durable).
 */
export class ImageWrites {
  /**
   * Blocks that were given to the device, and whose write has not succeeded: their content on the device is
   * unknown. In kept memory, as a restarted daemon must write them again before it answers a FLUSH. Empty
   * before RESUME.
   */
  unsure = new RegionBitmap(0);
  readonly #waitCurrent = new Waiters();
  readonly #waitNext = new Waiters();
  /** The write that has the marks of the last {@link writeHotMarks}. Null: they are on stable media. */
  #hotMarks: 'current' | 'next' | null = null;
  /** Until then only the first RESUME can wait for a write. */
  #hasHadFlush = false;
  readonly #core: DiskCore;
  readonly #legRecord: LegRecord;

  constructor(core: DiskCore, legRecord: LegRecord) {
    this.#core = core;
    this.#legRecord = legRecord;
  }

  /** Answers a FLUSH now, or when the write that covers all marks so far has ended. */
  flush(view: FrameView, port: number, effects: Effects): void {
    const shadow = this.#core.shadow;
    const covered = !shadow.hasMarks;
    this.#hasHadFlush = true;
    if (covered && !shadow.isWritingMarks)
      return this.#core.isAheadOfLeg ? effects.fail(this.#refuseFlush()) : effects.ack();
    const waiters = covered ? this.#waitCurrent : this.#waitNext;
    if (!waiters.add(view.seq, port)) return;
    effects.reply = ReplyKind.LATER;
    this.beginMarks(effects);
  }

  get areHotMarksDurable(): boolean {
    return this.#hotMarks === null && !this.#core.isAheadOfLeg;
  }

  #refuseFlush(): number {
    this.#core.doubts.flushFailed = true;
    this.#core.commit();
    return Errno.EIO;
  }

  /** Like {@link flush}, for marks that the daemon has made itself. */
  writeHotMarks(effects: Effects): void {
    const shadow = this.#core.shadow;
    if (shadow.hasMarks) this.#hotMarks = 'next';
    else this.#hotMarks = shadow.isWritingMarks ? 'current' : null;
    this.beginMarks(effects);
  }

  /** Takes the waiters over, and answers them when all that must be written is on stable media. */
  writeFor(waiters: Waiters, effects: Effects): void {
    this.#waitNext.take(waiters);
    this.beginMarks(effects);
  }

  /** See `DiskLog.imageRestored`. */
  restore(errno: number, effects: Effects): void {
    const core = this.#core;
    if (errno !== 0) {
      core.shadow.distrust();
      core.doubts.deviceStatus = 'D';
    } else {
      core.shadow.adopt(core.clean);
    }
    for (let block = this.unsure.nextOne(0); block >= 0; block = this.unsure.nextOne(block + 1)) {
      core.shadow.mustWrite(block);
    }
    this.beginMarks(effects);
  }

  /**
   * The write has ended: answers its waiters. True if other waiters or the header need the next write at
   * once.
   */
  ended(errno: number, effects: Effects): boolean {
    const core = this.#core;
    const shadow = core.shadow;
    const headerNext = errno === 0 && shadow.isHeaderLast && !shadow.isInWrite(0);
    if (errno === 0) {
      // After a failure block 0 is written again.
      if (shadow.isInWrite(0)) this.#legRecord.written();
      for (let block = shadow.nextInWrite(0); block >= 0; block = shadow.nextInWrite(block + 1))
        this.unsure.clear(block);
    } else {
      core.doubts.deviceStatus = 'D';
      // Other flushes get the result of the next write.
      const failing = this.#waitCurrent.count + (shadow.isHeaderLast ? this.#waitNext.count : 0);
      if (failing > 0) core.doubts.flushFailed = true;
      core.commit();
      core.retryLater();
    }
    if (core.awaitsRecord && !headerNext) {
      core.awaitsRecord = false;
      core.commit();
    }
    shadow.written(errno === 0);
    if (this.#hotMarks === 'current') this.#hotMarks = errno === 0 ? null : 'next';
    const isRefused = core.isAheadOfLeg && errno === 0 && this.#hasHadFlush && this.#waitCurrent.count > 0;
    this.#waitCurrent.answer(isRefused ? this.#refuseFlush() : errno, effects.late);
    // Flushes that waited for the header fail, too.
    if (shadow.isHeaderLast) this.#waitNext.answer(errno, effects.late);
    // The kernel may hold all writes until the record is written, and then sends no FLUSH.
    const isRecordDue = errno === 0 && !this.#legRecord.isWritten && shadow.hasMarks;
    const areHotMarksDue = errno === 0 && this.#hotMarks === 'next' && shadow.hasMarks;
    return this.#waitNext.count > 0 || headerNext || isRecordDue || areHotMarksDue;
  }

  failWaiters(effects: Effects): void {
    this.#waitCurrent.answer(Errno.EIO, effects.late);
    this.#waitNext.answer(Errno.EIO, effects.late);
  }

  /** Begins a write of all that must be written, unless one is under way: then its end begins it. */
  beginMarks(effects: Effects): void {
    const core = this.#core;
    if (core.doubts.refused || core.imageGivenUp || !core.shadow.beginMarks(core.clean)) return;
    if (core.shadow.writesAllMarks) this.#waitCurrent.take(this.#waitNext);
    this.#submit(effects);
  }

  /** Begins a write of clears when nothing more urgent is there. */
  beginClears(effects: Effects): void {
    const core = this.#core;
    if (core.doubts.refused || core.imageGivenUp || (!core.draining && core.nowMs < core.retryAtMs)) return;
    if (core.shadow.beginClears(core.clean)) this.#submit(effects);
  }

  #submit(effects: Effects): void {
    const shadow = this.#core.shadow;
    for (let block = shadow.nextInWrite(0); block >= 0; block = shadow.nextInWrite(block + 1))
      this.unsure.set(block);
    if (shadow.isInWrite(0)) this.#legRecord.stage();
    if (this.#hotMarks === 'next' && shadow.writesAllMarks) this.#hotMarks = 'current';
    effects.write = true;
  }
}
