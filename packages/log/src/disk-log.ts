import { RegionBitmap } from '@dmlog/bitmap';
import { Errno, type FrameView } from '@dmlog/protocol';
import { CORE_SECTIONS, CoreLog } from './core-log.js';
import type { LogState, LogSummary, NeedsTable } from './dirty-log.js';
import { type Effects, ReplyKind, Waiters } from './effects.js';
import { adoptBits, BITMAP_OFFSET } from './image.js';
import { type RecordedLegs, readImageRecord } from './image-record.js';
import { believeOwn, changeLegs, describeImage, type ImageSubject, wholeLegs } from './image-subject.js';
import { LAZY_CLEAR_DEFAULT, type LazyClearOptions, LazyClearTimer } from './lazy-clear-timer.js';
import { LazyClears } from './lazy-clears.js';
import type { KeptState, MemoryHome, Section } from './log-memory.js';
import { MarkAhead } from './mark-ahead.js';
import type { LogParameters } from './parameters.js';
import { ShadowImage } from './shadow-image.js';

/** After a failed flush of the legs or write of clears, the next attempt comes this much later at the earliest. */
export const RETRY_MS = 1000;

/** POSTSUSPEND waits this long for the legs' flush, then goes on with the regions dirty: below the kernel's 15 s (DM_ULOG_RETRY). */
export const SUSPEND_FLUSH_MS_MAX = 5000;

/** Flags of the kept record. Append only. */
const KEPT_MARKS_UNKNOWN = 1;
const KEPT_REFUSED = 2;
const KEPT_FLUSH_FAILED = 4;
const KEPT_WRITES_LOST = 8;
const KEPT_WITHHELD = 16;
const KEPT_LEG_MISSING = 32;
const KEPT_ONE_LEG = 64;

/** Bitmaps of the log's memory that follow the core log's. `unsure` has a bit per block of the image. */
const SECTIONS = {
  young: CORE_SECTIONS.count,
  old: CORE_SECTIONS.count + 1,
  unsure: CORE_SECTIONS.count + 2,
} as const;

export interface DiskLogInit {
  readonly parameters: LogParameters;
  /** `major:minor` of the log device, for STATUS_INFO. */
  readonly deviceNumber: string;
  /** Unit of writes in bytes: a multiple of the device's logical block, at most 4096. */
  readonly blockBytes: number;
  /** Memory for the image, at least `imageBytes(regionCount, blockBytes)`; aligned as the device's I/O needs it. */
  readonly image: Uint8Array;
  readonly lazyClear?: LazyClearOptions;
  /** The kernel already uses this log (a reconnect): the image is believed, whatever `sync` or `nosync` say. */
  readonly reconnected?: boolean;
  /** Where the state is kept for the process after this one. Default: nowhere. */
  readonly home?: MemoryHome | null;
}

/**
 * A log whose state survives a power cut: the kernel's `disk` log with lazy clears, one write for many
 * requests, and writes of changed blocks only.
 *
 * `clean` is what the image may say. A MARK of a region that is clean on the image makes its block one that
 * must be written ({@link ShadowImage}). FLUSH waits until the writes have ended that cover these blocks. All
 * flushes that arrive during a write share the next one.
 *
 * Invariants, besides those of `CoreLog`:
 * 4. A region that is dirty, and clean on the image, lies in a block that must be written.
 * 5. A region held by lazy clear is in sync and not clean.
 * 6. A region is clean on the image only if it was clean when its block was last given to the device: the
 *   legs had been flushed.
 */
export class DiskLog extends CoreLog {
  /** The bytes to write. Changed only while no write is under way. */
  readonly image: Uint8Array;
  readonly blockBytes: number;
  /** (offset, length) pairs in bytes, {@link runCount} of them: what the current write consists of. */
  readonly runs: number[];

  readonly #shadow: ShadowImage;
  readonly #deviceNumber: string;
  #lazy = new LazyClears(new RegionBitmap(0), new RegionBitmap(0));
  readonly #lazyTimer: LazyClearTimer;
  readonly #ahead: MarkAhead;
  /**
   * Blocks that were given to the device, and whose write has not ended well: their content on the device is
   * unknown. In kept memory, as a restarted daemon must write them again before it answers a FLUSH. Empty
   * before RESUME.
   */
  #unsure = new RegionBitmap(0);
  readonly #waitCurrent = new Waiters();
  readonly #waitNext = new Waiters();
  readonly #waitResume = new Waiters();
  readonly #waitSuspend = new Waiters();
  /**
   * The kernel goes on with a log whose daemon died. It may have marked regions that this daemon does not
   * know, and will not mark them again. So every region is dirty on the device, in sync or not, until the
   * kernel clears it, or POSTSUSPEND says that no write is under way.
   */
  #marksUnknown = false;
  /** The flush of the legs under way was begun after POSTSUSPEND. */
  #drainFlushing = false;
  #deviceStatus: 'A' | 'D' | 'F' = 'A';
  /** The image is of a kind that must not be overwritten: nothing is ever written. */
  #refused = false;
  /**
   * A FLUSH was answered with an error. The kernel then holds its writes or lets them through, for as long as
   * its table lives, and does not report legs that fail (dm-raid1.c, do_failures). What it clears from then
   * on stays dirty.
   */
  #flushFailed = false;
  /**
   * A leg failed a flush, and may have lost earlier writes. A later flush that succeeds does not tell (rule:
   * a failed flush is not forgotten). What is dirty stays so until another table has copied it, as in the
   * kernel's own log (`flush_failed`, dm-log.c).
   */
  #writesLost = false;
  /** The first leg may be the one without the data: nothing is copied from it. */
  #withheld = false;
  #notBelieved: string | null = null;
  /** The mirror goes on without a leg that is to come back: what is dirty is what that one lacks, so nothing becomes clean before another table. */
  #legMissing = false;
  /** There is no leg to copy to. */
  #oneLeg = false;
  /** What the image is to say of the legs, from its next write on; null: what it says. */
  #newLegs: RecordedLegs | null = null;
  #writingLegs = false;
  /** All was in sync when the flush of the legs under way was begun. */
  #flushingWhole = false;
  /** They are to be flushed again at once, as all is in sync. */
  #flushWhole = false;
  /**
   * Time of the last tick. It stands still while no ticks are needed, so that times are set in ticks only.
   */
  #nowMs = 0;
  /**
   * After a failed flush of the legs or write of clears: when to try again. The next tick sets it; 0: at
   * once.
   */
  #retryAtMs = 0;
  #draining = false;
  #drainUntilMs = -1;
  #drainLegsFailed = false;
  #drainWriteFailed = false;

  constructor(init: DiskLogInit) {
    super(init.parameters, init.reconnected ?? false, init.home ?? null);
    this.#shadow = new ShadowImage(init.image, this.regionCount, init.blockBytes);
    this.image = this.#shadow.image;
    this.runs = this.#shadow.runs;
    this.blockBytes = init.blockBytes;
    this.#deviceNumber = init.deviceNumber;
    const { lazyClear = LAZY_CLEAR_DEFAULT } = init;
    this.#lazyTimer = new LazyClearTimer(lazyClear);
    this.#ahead = new MarkAhead(init.parameters, lazyClear);
  }

  get runCount(): number {
    return this.#shadow.runCount;
  }

  override get needsTick(): boolean {
    return this.#lazy.count > 0 || this.#shadow.hasClears || this.#draining;
  }

  /** All regions are dirty on the medium because a dead daemon's marks are not known; ends at the next suspend. */
  get marksUnknown(): boolean {
    return this.#marksUnknown;
  }

  /** Regions that the kernel cleared and that are kept dirty for a while. */
  get lazyCount(): number {
    return this.#lazy.count;
  }

  /** Marks that cost no write because lazy clear held their regions; since this log's first RESUME in this process. */
  get lazyHits(): number {
    return this.#lazy.hits;
  }

  /**
   * A FLUSH was answered with an error: the kernel has raised an event for it (dm-log-userspace-base.c), and calls nothing clean that it can no more mark.
   */
  get hasFailedFlush(): boolean {
    return this.#flushFailed;
  }

  /** What the image says of the legs, or will when {@link hasRecordedLegs}; null: nothing. */
  get legs(): RecordedLegs | null {
    return this.#newLegs ?? (this.state === 'constructed' ? null : readImageRecord(this.image));
  }

  /** What {@link recordLegs} was told last is on stable media. */
  get hasRecordedLegs(): boolean {
    return this.#newLegs === null && !this.#writingLegs;
  }

  /** Has the image say this of the legs. False where it cannot: nothing may be written, or is. */
  recordLegs(legs: RecordedLegs, effects: Effects): boolean {
    if (this.#refused || this.state !== 'live') return false;
    this.#newLegs = legs;
    this.#shadow.headerChanged(true);
    this.#startWrite(effects);
    return true;
  }

  override get needsTable(): NeedsTable | null {
    if (this.#withheld) return 'first-leg';
    return this.#writesLost ? 'lost-writes' : super.needsTable;
  }

  override summary(): LogSummary {
    return { ...super.summary(), deviceStatus: this.#deviceStatus, notBelieved: this.#notBelieved };
  }

  protected override sections(): Section[] {
    const lazy = { bits: this.regionCount, searchZeros: false, searchOnes: true };
    const unsure = { bits: this.#shadow.blockCount, searchZeros: false, searchOnes: true };
    return [...super.sections(), lazy, lazy, unsure];
  }

  protected override takeBitmaps(take: (index: number) => RegionBitmap): void {
    super.takeBitmaps(take);
    this.#unsure = take(SECTIONS.unsure);
    this.#lazy = new LazyClears(take(SECTIONS.young), take(SECTIONS.old));
  }

  protected override adoptKept(kept: KeptState, flags: number): void {
    // Asked before the bitmaps are taken: that makes empty ones of damaged ones.
    const lostBlocks = !kept.isWhole(SECTIONS.unsure);
    const lostMarks = [CORE_SECTIONS.clean, SECTIONS.young, SECTIONS.old].some(
      (index) => !kept.isWhole(index),
    );
    super.adoptKept(kept, flags);
    if (lostBlocks) this.#unsure.fill(true);
    // Otherwise a region that is neither clean nor known to be held would count as marked for ever.
    this.#marksUnknown = lostMarks || (flags & KEPT_MARKS_UNKNOWN) !== 0;
    this.#refused = (flags & KEPT_REFUSED) !== 0;
    this.#flushFailed = (flags & KEPT_FLUSH_FAILED) !== 0;
    this.#writesLost = (flags & KEPT_WRITES_LOST) !== 0;
    this.#withheld = (flags & KEPT_WITHHELD) !== 0;
    this.#legMissing = (flags & KEPT_LEG_MISSING) !== 0;
    this.#oneLeg = (flags & KEPT_ONE_LEG) !== 0;
    if (this.#refused) this.#deviceStatus = 'D';
    this.#lazy.keepOnly(this.inSync, this.clean);
    if (this.#writesLost) this.#lazy.removeAll();
  }

  /**
   * Until POSTSUSPEND is answered, the image belongs to this log. The next daemon has to finish what the
   * answer waits for.
   */
  protected override get keptState(): LogState {
    return this.#draining ? 'live' : this.state;
  }

  protected override get keptFlags(): number {
    return (
      (this.#marksUnknown ? KEPT_MARKS_UNKNOWN : 0) |
      (this.#refused ? KEPT_REFUSED : 0) |
      (this.#flushFailed ? KEPT_FLUSH_FAILED : 0) |
      (this.#writesLost ? KEPT_WRITES_LOST : 0) |
      (this.#withheld ? KEPT_WITHHELD : 0) |
      (this.#legMissing ? KEPT_LEG_MISSING : 0) |
      (this.#oneLeg ? KEPT_ONE_LEG : 0)
    );
  }

  protected override get offersWork(): boolean {
    return !this.#withheld && !this.#oneLeg;
  }

  // Requests

  protected override onMarked(region: number): void {
    this.#lazy.takeBack(region);
  }

  protected override onDirtied(region: number): void {
    this.#shadow.dirtied(region);
    this.#ahead.missed(region);
  }

  readonly #markAhead = (region: number): void => {
    if (this.#staysDirty || this.state !== 'live' || !this.clean.get(region)) return;
    // In this order: if the process dies in between, a clean region is held, and the next start mends that.
    this.#lazy.addAhead(region);
    this.clean.clear(region);
    this.#shadow.dirtied(region);
  };

  protected override onCleared(region: number, effects: Effects): void {
    if (this.#staysDirty) return;
    this.#lazy.add(region);
    if (this.#lazyTimer.isUrgent(this.#lazy)) this.#release(effects);
  }

  /** A leg that was stale has all data now, perhaps in its cache: should the others die, the mirror could go on with it. */
  protected override onAllInSync(effects: Effects): void {
    if (!this.#hasStaleLegs) return;
    if (this.#lazy.releasing) this.#flushWhole = true;
    else this.#flushLegs(effects);
  }

  protected override onFlush(view: FrameView, port: number, effects: Effects): void {
    if (this.#refused) return effects.fail(Errno.EIO);
    // The mirror is suspended, so that this FLUSH covers no marks. The image may belong to another log by
    // now.
    if (this.#imageGivenUp) return effects.ack();
    this.#ahead.plan(this.#lazy, this.#markAhead);
    const shadow = this.#shadow;
    const covered = !shadow.hasMarks;
    if (covered && !(shadow.isWriting && shadow.writesMarks)) return effects.ack();
    const waiters = covered ? this.#waitCurrent : this.#waitNext;
    if (!waiters.add(view.seq, port)) return;
    effects.reply = ReplyKind.LATER;
    this.#startWrite(effects);
  }

  protected override onFirstResume(view: FrameView, port: number, effects: Effects): void {
    if (this.reconnected) {
      // The kernel takes a failure of this for the answer to the question that it is about to repeat (userspace_do_request): it has none, and the question waits instead.
      effects.ack();
    } else {
      if (!this.#waitResume.add(view.seq, port)) return;
      effects.reply = ReplyKind.LATER;
    }
    if (this.state === 'resuming') return;
    this.becomeResuming();
    effects.readImage = true;
  }

  /** POSTSUSPEND is answered when the image is complete: the log of the next table reads it. */
  protected override onSuspended(view: FrameView, port: number, effects: Effects): void {
    if (!this.#waitSuspend.add(view.seq, port)) return;
    effects.reply = ReplyKind.LATER;
    this.#draining = true;
    this.#drainUntilMs = -1;
    this.#drainLegsFailed = false;
    this.#drainWriteFailed = this.#refused;
    this.#retryAtMs = 0;
    this.#drain(effects);
  }

  protected override onSuspendedAgain(view: FrameView, port: number, effects: Effects): void {
    if (!this.#draining) return effects.ack();
    if (this.#waitSuspend.add(view.seq, port)) effects.reply = ReplyKind.LATER;
  }

  protected override onDestroyed(effects: Effects): void {
    for (const waiters of [this.#waitCurrent, this.#waitNext, this.#waitResume, this.#waitSuspend]) {
      waiters.answer(Errno.EIO, effects.late);
    }
  }

  protected override statusText(): string {
    return `3 ${this.parameters.typeName} ${this.#deviceNumber} ${this.#deviceStatus}`;
  }

  // Ends of I/O

  /**
   * The image was read into `image`, or could not be read (`errno` > 0). Follows `disk_resume` of dm-log.c, with one difference: after a read
   * error nothing is in sync, under `nosync` too. Returns null, or why the image was refused: then nothing is in sync, nothing is ever
   * written, and every FLUSH fails.
   *
   * @param subject null: nobody tells which legs there are.
   */
  imageRead(errno: number, effects: Effects, subject: ImageSubject | null = null): string | null {
    if (errno === 0 && subject?.doubt?.copies === false) {
      this.#withheld = true;
      this.#notBelieved = subject.doubt.reason;
      this.imageRefused(Errno.EINVAL, effects);
      return null;
    }
    const problem = errno === 0 ? this.#adoptImage(subject) : null;
    if (problem !== null) {
      this.imageRefused(Errno.EINVAL, effects);
      return problem;
    }
    this.becomeLive();
    if (errno !== 0) {
      this.#adoptUnreadable();
      this.#deviceStatus = 'D';
    }
    this.commit();
    if (!this.#shadow.hasMarks) {
      this.#waitResume.answer(errno, effects.late);
      return null;
    }
    this.#waitNext.take(this.#waitResume);
    this.#startWrite(effects);
    return null;
  }

  /** After {@link restore}: whether the image has to be read into `image` and {@link imageRestored} called, before any request. */
  get needsImage(): boolean {
    return (this.state === 'live' || this.state === 'suspended') && !this.#refused;
  }

  /**
   * The image was read for a log that an earlier daemon served. The device tells what it has, except for
   * blocks whose write was under way when that daemon died: a volatile cache may have answered. Those are
   * written again, and so is what was marked since.
   */
  imageRestored(errno: number, effects: Effects): void {
    if (errno !== 0) {
      this.#shadow.distrust();
      this.#deviceStatus = 'D';
    } else {
      this.#shadow.adopt(this.clean);
    }
    for (let block = this.#unsure.nextOne(0); block >= 0; block = this.#unsure.nextOne(block + 1)) {
      this.#shadow.mustWrite(block);
    }
    this.#startWrite(effects);
  }

  /**
   * Another log of this uuid was resumed, so that this table is suspended even if no POSTSUSPEND was heard.
   * The image belongs to the other log. False while a write is under way: nobody may read the image before it
   * has ended.
   */
  giveUpImage(effects: Effects): boolean {
    if (this.#shadow.isWriting) return false;
    if (this.#draining) this.#endDrain(effects);
    this.becomeSuspended();
    return true;
  }

  /**
   * The image must not be read, as another log uses the device. As with a refused image, nothing is in sync
   * and nothing is written.
   */
  imageRefused(errno: number, effects: Effects): void {
    this.#refused = true;
    this.#deviceStatus = 'D';
    this.becomeLive();
    this.#waitResume.answer(errno, effects.late);
  }

  /** The write of `runs` has ended: on stable media (`errno` 0), or failed, and then nothing is known of its blocks. */
  written(errno: number, effects: Effects): void {
    const shadow = this.#shadow;
    const headerNext = errno === 0 && shadow.isHeaderLast && !shadow.isInWrite(0);
    if (errno === 0) {
      // After a failure block 0 is written again.
      if (shadow.isInWrite(0)) this.#writingLegs = false;
      for (let block = shadow.nextInWrite(0); block >= 0; block = shadow.nextInWrite(block + 1))
        this.#unsure.clear(block);
    } else {
      this.#deviceStatus = 'D';
      if (this.#waitCurrent.count + this.#waitNext.count > 0) this.#flushFailed = true;
      this.commit();
      this.#retryAtMs = this.#nowMs + RETRY_MS;
      this.#drainWriteFailed = true;
    }
    shadow.written(errno === 0);
    this.#waitCurrent.answer(errno, effects.late);
    // Flushes that waited for the header fail, too.
    if (shadow.isHeaderLast) this.#waitNext.answer(errno, effects.late);
    if (this.#waitNext.count > 0 || headerNext) this.#startWrite(effects);
    else if (this.#draining) this.#drain(effects);
    else if (errno === 0) this.#startClearWrite(effects);
  }

  /** Nothing becomes clean any more before the next table. */
  get #staysDirty(): boolean {
    return this.#flushFailed || this.#writesLost || this.#legMissing;
  }

  /**
   * The legs could not be asked to flush. Nothing is lost by that: the regions stay dirty, and the flush is
   * tried again later.
   */
  legsNotFlushed(effects: Effects): void {
    this.#retryAtMs = this.#nowMs + RETRY_MS;
    this.#drainLegsFailed = true;
    this.#legsEnded(false, effects);
  }

  /**
   * The flush of the legs has ended. `flushed` false: a leg failed it, and may have lost what was written to it before. Nothing that is dirty becomes clean then, before another table has
   * copied it.
   */
  legsFlushed(flushed: boolean, effects: Effects): void {
    if (flushed && !this.#writesLost) {
      for (let region = this.#lazy.nextOld(0); region >= 0; region = this.#lazy.nextOld(region + 1)) {
        // In this order: if the process dies in between, a clean region is still held, and the next start
        // mends that.
        this.clean.set(region);
        this.#lazy.release(region);
        this.#shadow.cleaned(region);
      }
      if (this.#drainFlushing && this.#marksUnknown && !this.#staysDirty) this.#believeInSync();
      if (this.#flushingWhole) this.#endCopy();
    } else {
      this.#writesLost = true;
      // Before the regions are let go: the next daemon would release those that it finds held.
      this.commit();
      this.#lazy.removeAll();
    }
    this.#legsEnded(flushed, effects);
  }

  get #hasStaleLegs(): boolean {
    return !this.#staysDirty && this.legs?.devices.some(({ staleSince }) => staleSince !== null) === true;
  }

  /** All legs have all data, on stable media: none is stale any more. */
  #endCopy(): void {
    if (!this.#hasStaleLegs || this.inSync.count !== this.regionCount) return;
    this.#newLegs = wholeLegs(this.legs as RecordedLegs);
    this.#shadow.headerChanged(false);
  }

  #legsEnded(flushed: boolean, effects: Effects): void {
    this.#lazy.releasing = false;
    this.#drainFlushing = false;
    if (this.#draining) return this.#drain(effects);
    if (this.#flushWhole) {
      this.#flushWhole = false;
      return this.#flushLegs(effects);
    }
    if (flushed && this.#lazyTimer.isOff) this.#release(effects);
    this.#startClearWrite(effects);
  }

  override tick(nowMs: number, effects: Effects): void {
    this.#nowMs = nowMs;
    if (this.#draining) {
      if (this.#drainUntilMs < 0) this.#drainUntilMs = nowMs + SUSPEND_FLUSH_MS_MAX;
      else if (nowMs >= this.#drainUntilMs) this.#drainWithoutLegs(effects);
      return;
    }
    if (nowMs < this.#retryAtMs) return;
    this.#startClearWrite(effects);
    if (this.#lazyTimer.sweep(this.#lazy, nowMs)) this.#release(effects);
  }

  /**
   * The legs were seen to differ in regions `from..to-1`, which are dirty from now on, until another
   * table has copied them. Nothing that is dirty becomes clean before. The medium says so from the
   * next write on, at the latest at the suspend that comes with that table.
   */
  distrust(from: number, to: number): void {
    this.#writesLost = true;
    this.commit();
    this.#lazy.removeAll();
    for (let region = from; region < to; region++) if (this.clean.clear(region)) this.onDirtied(region);
  }

  /** Changes lazy clear from now on. */
  setLazyClear(options: LazyClearOptions): void {
    this.#lazyTimer.setOptions(options);
    this.#ahead.setOptions(options);
  }

  override checkInvariants(): void {
    super.checkInvariants();
    if (this.state === 'constructed') return;
    this.#lazy.check();
    for (let from = 0; from < this.regionCount; from += 8) {
      const clean = this.clean.bytes[from >>> 3] as number;
      // Where no region of the eight is, none of them is looked at.
      if (((this.image[BITMAP_OFFSET + (from >>> 3)] as number) & ~clean) === 0) continue;
      const to = Math.min(from + 8, this.regionCount);
      for (let region = from; region < to; region++) this.#checkDirty(region);
    }
    for (let region = this.#lazy.next(0); region >= 0; region = this.#lazy.next(region + 1)) {
      if (this.clean.get(region) || !this.inSync.get(region))
        throw new Error(`invariant 5: region ${region} is held by lazy clear but clean or out of sync`);
    }
  }

  #checkDirty(region: number): void {
    if (!this.clean.get(region) && this.#shadow.isClean(region) && !this.#shadow.isMustOf(region))
      throw new Error(
        `invariant 4: region ${region} is dirty, clean on media, and not waiting to be written`,
      );
  }

  // Image

  /** Null when the image in memory was taken over, else why it must be left alone. */
  #adoptImage(subject: ImageSubject | null): string | null {
    const mode = this.reconnected ? 'default' : this.parameters.syncMode;
    const refusal = adoptBits(this.image, this.regionCount, mode, this.clean);
    if (refusal !== null) return refusal;
    if (mode === 'default' && !this.reconnected)
      this.#notBelieved = believeOwn(this.image, this.parameters, subject, this.clean);
    this.inSync.copyFrom(this.clean);
    if (this.reconnected) {
      this.#marksUnknown = true;
      this.clean.fill(false);
    }
    // The kernel's log, and older daemons, do not say how an image began.
    const isOld = mode === 'default' && this.inSync.count > 0;
    const isBelieved = mode === 'default' && this.#notBelieved === null;
    const isWhole = this.inSync.count === this.regionCount;
    const isNewRecord =
      !this.reconnected &&
      describeImage(this.image, this.parameters, subject, { isOld, isBelieved, isWhole });
    const record = readImageRecord(this.image);
    this.#legMissing = record !== null && record.devices.length > record.inTable;
    this.#oneLeg = record?.inTable === 1;
    this.#shadow.adopt(this.clean, isNewRecord);
    return null;
  }

  /** What is on the device is unknown: everything is out of sync, and every block has to be written. */
  #adoptUnreadable(): void {
    this.#shadow.distrust();
    this.clean.fill(false);
    this.inSync.fill(false);
  }

  // Writes

  /**
   * POSTSUSPEND is answered. The log of another table may own the image now, and clears of this log would
   * wipe out its marks. The last CLEARs of a mirror come after POSTSUSPEND: they wait for the next RESUME of
   * this log, or end with it.
   */
  get #imageGivenUp(): boolean {
    return this.state === 'suspended' && !this.#draining;
  }

  /** Begins a write of all that must be written, unless one is under way: then its end begins it. */
  #startWrite(effects: Effects): void {
    if (this.#refused || this.#imageGivenUp || !this.#shadow.beginMarks(this.clean)) return;
    if (this.#shadow.writesAllMarks) this.#waitCurrent.take(this.#waitNext);
    this.#submit(effects);
  }

  /** Begins a write of clears when nothing more urgent is there. */
  #startClearWrite(effects: Effects): void {
    if (this.#refused || this.#imageGivenUp || (!this.#draining && this.#nowMs < this.#retryAtMs)) return;
    if (this.#shadow.beginClears(this.clean)) this.#submit(effects);
  }

  #submit(effects: Effects): void {
    const shadow = this.#shadow;
    for (let block = shadow.nextInWrite(0); block >= 0; block = shadow.nextInWrite(block + 1))
      this.#unsure.set(block);
    if (this.#newLegs !== null && shadow.isInWrite(0)) {
      changeLegs(this.image, this.parameters, this.#newLegs);
      this.#newLegs = null;
      this.#writingLegs = true;
    }
    effects.write = true;
  }

  // Lazy clears

  /** Begins to release the older generation: the legs are flushed first. */
  #release(effects: Effects): void {
    if (this.#lazy.releasing || this.#lazy.count === 0 || this.#nowMs < this.#retryAtMs) return;
    if (!this.#imageGivenUp) this.#flushLegs(effects);
  }

  #flushLegs(effects: Effects): void {
    this.#flushingWhole = this.inSync.count === this.regionCount;
    if (this.#lazy.oldCount === 0) this.#lazy.age();
    this.#lazy.releasing = true;
    effects.flushLegs = true;
  }

  /**
   * The mirror is suspended, and the legs were flushed since. So every region in sync is clean, even if its
   * mark was never heard.
   */
  #believeInSync(): void {
    // These were cleared since the flush began: the last CLEAR of a mirror comes after its POSTSUSPEND.
    this.#lazy.removeAll();
    this.clean.copyFrom(this.inSync);
    this.#shadow.cleanedMany(this.clean);
    // Last, so that a process that finds the copy half done does it again.
    this.#marksUnknown = false;
    this.commit();
  }

  /** Suspended: everything cleared is released and written, then POSTSUSPEND is answered. */
  #drain(effects: Effects): void {
    if (this.#shadow.isWriting || (this.#lazy.releasing && !this.#drainLegsFailed)) return;
    if ((this.#lazy.count > 0 || (this.#marksUnknown && !this.#staysDirty)) && !this.#drainLegsFailed) {
      this.#drainFlushing = true;
      return this.#flushLegs(effects);
    }
    if (this.#drainWriteFailed || !(this.#shadow.hasMarks || this.#shadow.hasClears))
      return this.#endDrain(effects);
    if (this.#shadow.hasMarks) this.#startWrite(effects);
    else this.#startClearWrite(effects);
  }

  /**
   * The legs do not answer, and their regions stay dirty. A write to the log device is waited for all the
   * same, however long: it must not land on top of what the log of the next table writes.
   */
  #drainWithoutLegs(effects: Effects): void {
    if (this.#drainLegsFailed) return;
    this.#drainLegsFailed = true;
    this.#drain(effects);
  }

  #endDrain(effects: Effects): void {
    this.#draining = false;
    this.commit();
    this.#waitSuspend.answer(0, effects.late);
  }
}
