import type { RegionBitmap } from '@dmlog/bitmap';
import { Errno, type FrameView } from '@dmlog/protocol';
import { CoreLog } from './core-log.js';
import type { LogState, LogSummary, NeedsTable } from './dirty-log.js';
import { adoptImage, adoptUnreadable } from './disk/adopt-image.js';
import { DiskCore } from './disk/disk-core.js';
import { Drain } from './disk/drain.js';
import { ImageWrites } from './disk/image-writes.js';
import { LazyRelease } from './disk/lazy-release.js';
import { LegRecord } from './disk/leg-record.js';
import { type Effects, ReplyKind, Waiters } from './effects.js';
import { BITMAP_OFFSET } from './image.js';
import type { RecordedLegs } from './image-record.js';
import type { ImageSubject } from './image-subject.js';
import { LAZY_CLEAR_DEFAULT, type LazyClearOptions } from './lazy-clear-timer.js';
import { LazyClears } from './lazy-clears.js';
import type { KeptState, MemoryHome, Section } from './log-memory.js';
import type { LogParameters } from './parameters.js';
import { areSameRuns, type RegionRuns, regionsIn } from './region-runs.js';
import { ShadowImage } from './shadow-image.js';
import { CORE_SECTIONS } from './state-store.js';

/** What a `DiskLog` is made from. */
export interface DiskLogInit {
  readonly parameters: LogParameters;
  /** `major:minor` of the log device, for STATUS_INFO. */
  readonly deviceNumber: string;
  /** Unit of writes in bytes: a multiple of the device's logical block, at most 4096. */
  readonly blockBytes: number;
  /**
   * Memory for the image, at least `imageBytes(regionCount, blockBytes)`; aligned as the device's I/O needs
   * it.
   */
  readonly image: Uint8Array;
  readonly lazyClear?: LazyClearOptions;
  /** The kernel already uses this log (a reconnect): the image is trusted, even under `sync` or `nosync`. */
  readonly reconnected?: boolean;
  /** Where the state is kept for the next process. Default: nowhere. */
  readonly home?: MemoryHome | null;
}

/** Bitmaps of the log's memory that follow the core log's. `unsure` has a bit per block of the image. */
const SECTIONS = {
  young: CORE_SECTIONS.count,
  old: CORE_SECTIONS.count + 1,
  unsure: CORE_SECTIONS.count + 2,
} as const;

const NO_REGION = (): boolean => false;

/**
 * A log whose state survives a power cut: the kernel's `disk` log with lazy clears, one write for many
 * requests, and writes of changed blocks only.
 *
 * `clean` holds the regions that the image may show as clean. After a MARK of a region that is clean on the
 * image, its block must be written ({@link ShadowImage}). FLUSH waits until the writes have ended that cover
 * these blocks. All flushes that arrive during a write share the next one.
 *
 * The parts are in `disk/` and share a `DiskCore`. This class passes requests and ends of I/O to them.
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

  readonly #deviceNumber: string;
  readonly #core: DiskCore;
  readonly #legRecord: LegRecord;
  readonly #writes: ImageWrites;
  readonly #release: LazyRelease;
  readonly #drain: Drain;
  readonly #waitResume = new Waiters();
  readonly #isInSync = (region: number): boolean => this.inSync.get(region);

  constructor(init: DiskLogInit) {
    super(init.parameters, init.reconnected ?? false, init.home ?? null);
    const { lazyClear = LAZY_CLEAR_DEFAULT } = init;
    const shadow = new ShadowImage(init.image, this.regionCount, init.blockBytes);
    const core = new DiskCore(this, shadow, () => this.commit());
    core.doubts.noHotWrites = init.parameters.directWrites === true && !this.reconnected;
    core.doubts.lettersUnknown = init.parameters.labelled === true && this.reconnected;
    this.#core = core;
    this.#legRecord = new LegRecord(core);
    this.#writes = new ImageWrites(core, this.#legRecord);
    this.#release = new LazyRelease(core, this.#legRecord, lazyClear);
    this.#drain = new Drain(core, this.#writes, this.#release);
    this.image = shadow.image;
    this.runs = shadow.runs;
    this.blockBytes = init.blockBytes;
    this.#deviceNumber = init.deviceNumber;
  }

  get runCount(): number {
    return this.#core.shadow.runCount;
  }

  /**
   * A predicate for the regions that the current write makes dirty. True: the kernel has marked the region,
   * and is about to write it. False: the region is only in doubt, because it is out of sync or the kernel's
   * marks are unknown.
   */
  get marksInWrite(): (region: number) => boolean {
    // After a failed FLUSH the kernel may have written the region already.
    return this.marksUnknown || this.hasFailedFlush ? NO_REGION : this.#isInSync;
  }

  override get needsTick(): boolean {
    const core = this.#core;
    return core.lazy.count > 0 || core.shadow.hasClears || core.draining;
  }

  /** All regions are dirty on the log device until the next suspend: a dead daemon's marks are unknown. */
  get marksUnknown(): boolean {
    return this.#core.doubts.marksUnknown;
  }

  /** Also if that state is damaged. */
  override get hasLostState(): boolean {
    return this.reconnected || this.marksUnknown;
  }

  /** Regions that the kernel cleared and that are kept dirty for a while. */
  get lazyCount(): number {
    return this.#core.lazy.count;
  }

  /** Whether lazy clear keeps this region dirty. */
  isLazy(region: number): boolean {
    return this.#core.lazy.has(region);
  }

  /**
   * Marks that cost no write because lazy clear held their regions. Counted since this log's first RESUME in
   * this process.
   */
  get lazyHits(): number {
    return this.#core.lazy.hits;
  }

  /**
   * A FLUSH was answered with an error. The kernel has raised an event for it (dm-log-userspace-base.c). From
   * then on, the regions that it clears stay dirty.
   */
  get hasFailedFlush(): boolean {
    return this.#core.doubts.flushFailed;
  }

  /**
   * A flush of the legs was begun, and no process has received its result. The daemon sets this; the log
   * keeps it.
   */
  get isFlushUnconfirmed(): boolean {
    return this.#core.doubts.flushUnconfirmed;
  }

  set isFlushUnconfirmed(isUnconfirmed: boolean) {
    this.#core.doubts.flushUnconfirmed = isUnconfirmed;
    this.commit();
  }

  /**
   * The daemon records which leg has lost writes, or has done so. A record that only says that some leg has would
   * leave the first leg alone complete after a power cut, though it may be the failed one.
   */
  get awaitsVerdict(): boolean {
    return this.#legRecord.awaitsVerdict;
  }

  set awaitsVerdict(awaits: boolean) {
    this.#legRecord.awaitsVerdict = awaits;
  }

  /**
   * While this is set, each FLUSH fails, although its marks are stored (rule: no first write beside a failed copy).
   * Set it before {@link written}.
   */
  get isAheadOfLeg(): boolean {
    return this.#core.isAheadOfLeg;
  }

  set isAheadOfLeg(isAhead: boolean) {
    this.#core.isAheadOfLeg = isAhead;
  }

  /** The log's own bitmaps. They must not be changed. */
  get bitmaps(): { readonly inSync: RegionBitmap; readonly clean: RegionBitmap } {
    return { inSync: this.inSync, clean: this.clean };
  }

  /**
   * The legs as the image records them, or will once {@link hasRecordedLegs} is true. Null: it has no record.
   */
  get legs(): RecordedLegs | null {
    return this.#legRecord.legs;
  }

  /** The legs of the last {@link recordLegs} are on stable media. */
  get hasRecordedLegs(): boolean {
    return this.#legRecord.isWritten;
  }

  /** The write of the record with which this table begins has not ended. */
  get awaitsRecord(): boolean {
    return this.#core.awaitsRecord;
  }

  /**
   * Writes these legs into the image's record. Returns false if the image was refused or the log is not live.
   */
  recordLegs(legs: RecordedLegs, effects: Effects): boolean {
    if (this.#core.doubts.refused || this.state !== 'live') return false;
    this.#legRecord.change(legs);
    this.#writes.beginMarks(effects);
    return true;
  }

  /** While this is set, no stale leg is recorded as complete. The log keeps it for the next process. */
  get hasLeavingLeg(): boolean {
    return this.#core.doubts.legLeaving;
  }

  set hasLeavingLeg(isLeaving: boolean) {
    this.#core.doubts.legLeaving = isLeaving;
    this.commit();
  }

  /**
   * Records these legs with `hasSurvivors`. Call it just before POSTSUSPEND, or until that is answered: the answer
   * waits for the write.
   */
  recordSurvivors(legs: RecordedLegs): void {
    if (!this.#core.imageGivenUp) this.#legRecord.recordSurvivors(legs);
  }

  /** Takes {@link recordSurvivors} back, but for the legs that it made stale. */
  withdrawSurvivors(): void {
    if (!this.#core.imageGivenUp) this.#legRecord.withdrawSurvivors();
  }

  /** Writes what a failed write has left, though no FLUSH asks for it. */
  writeMarks(effects: Effects): void {
    if (this.state === 'live') this.#writes.beginMarks(effects);
  }

  /** Rewrites the unchanged header, for a store that needs a write to change its devices. */
  writeHeader(effects: Effects): void {
    if (this.state !== 'live') return;
    this.#core.shadow.headerChanged(true);
    this.#writes.beginMarks(effects);
  }

  override get needsTable(): NeedsTable | null {
    if (this.#core.doubts.firstLegUntrusted) return 'first-leg';
    return this.#core.doubts.writesLost ? 'lost-writes' : super.needsTable;
  }

  override summary(): LogSummary {
    return {
      ...super.summary(),
      deviceStatus: this.#core.doubts.deviceStatus,
      notBelieved: this.#core.doubts.untrustedReason,
    };
  }

  protected override sections(): Section[] {
    const lazy = { bits: this.regionCount, searchZeros: false, searchOnes: true };
    const unsure = { bits: this.#core.shadow.blockCount, searchZeros: false, searchOnes: true };
    return [...super.sections(), lazy, lazy, unsure];
  }

  protected override takeBitmaps(take: (index: number) => RegionBitmap): void {
    const core = this.#core;
    super.takeBitmaps(take);
    core.inSync = this.inSync;
    core.clean = this.clean;
    this.#writes.unsure = take(SECTIONS.unsure);
    core.lazy = new LazyClears(take(SECTIONS.young), take(SECTIONS.old));
  }

  protected override adoptKept(kept: KeptState, flags: number): void {
    const core = this.#core;
    // Checked before the bitmaps are taken over, because that empties the damaged ones.
    const lostBlocks = !kept.isWhole(SECTIONS.unsure);
    const lostMarks = [CORE_SECTIONS.clean, SECTIONS.young, SECTIONS.old].some(
      (index) => !kept.isWhole(index),
    );
    super.adoptKept(kept, flags);
    if (lostBlocks) this.#writes.unsure.fill(true);
    core.doubts.restore(flags, lostMarks);
    core.lazy.keepOnly(this.inSync, this.clean);
    if (core.doubts.writesLost) core.lazy.removeAll();
    // Any region may be hot, until the daemon has asked the kernel.
    if (this.parameters.directWrites) core.lazy.pin([[0, this.regionCount]]);
  }

  /**
   * Until POSTSUSPEND is answered, the image belongs to this log. The next daemon has to finish what the
   * answer waits for.
   */
  protected override get keptState(): LogState {
    if (this.#core.awaitsRecord) return 'resuming';
    return this.#core.draining ? 'live' : this.state;
  }

  protected override get keptFlags(): number {
    return this.#core.doubts.keptFlags;
  }

  protected override get offersWork(): boolean {
    return this.mayCopy && !this.#core.doubts.forbidsCopies;
  }

  // Requests

  protected override onMarked(region: number): void {
    this.#core.lazy.takeBack(region);
  }

  protected override onDirtied(region: number): void {
    this.#core.shadow.dirtied(region);
    this.#release.ahead.missed(region);
  }

  protected override onCleared(region: number, effects: Effects): void {
    this.#release.hold(region, effects);
  }

  /**
   * A stale leg has all data now, perhaps only in its cache. If the other legs die, the mirror could go on
   * with that leg.
   */
  protected override onAllInSync(effects: Effects): void {
    this.#release.flushStaleLegs(effects);
  }

  protected override onFlush(view: FrameView, port: number, effects: Effects): void {
    if (this.#core.doubts.refused) return effects.fail(Errno.EIO);
    // The mirror is suspended, so that this FLUSH covers no marks. The image may belong to another log by
    // now.
    if (this.#core.imageGivenUp) return effects.ack();
    this.#release.planAhead();
    this.#writes.flush(view, port, effects);
  }

  protected override onFirstResume(view: FrameView, port: number, effects: Effects): void {
    if (this.reconnected) {
      // RESUME is answered at once. The kernel would take its failure for the answer to the question that it
      // is about to repeat (userspace_do_request). That question waits instead.
      effects.ack();
    } else {
      if (!this.#waitResume.add(view.seq, port)) return;
      effects.reply = ReplyKind.LATER;
    }
    if (this.state === 'resuming') return;
    this.becomeResuming();
    effects.readImage = true;
  }

  /**
   * The first RESUME may still wait for its write, which records the legs and what is out of sync. The kernel
   * writes such regions without a FLUSH, so a repetition must wait too.
   */
  protected override onResumedAgain(view: FrameView, port: number, effects: Effects): void {
    if (this.#legRecord.withdrawSurvivors()) this.#writes.beginMarks(effects);
    if (!this.#core.shadow.isWritingMarks) return effects.ack();
    if (this.#waitResume.add(view.seq, port)) effects.reply = ReplyKind.LATER;
  }

  /** POSTSUSPEND is answered when the image is complete: the log of the next table reads it. */
  protected override onSuspended(view: FrameView, port: number, effects: Effects): void {
    this.#drain.begin(view, port, effects);
  }

  protected override onSuspendedAgain(view: FrameView, port: number, effects: Effects): void {
    this.#drain.repeated(view, port, effects);
  }

  protected override onDestroyed(effects: Effects): void {
    this.#writes.failWaiters(effects);
    this.#waitResume.answer(Errno.EIO, effects.late);
    this.#drain.failWaiters(effects);
  }

  protected override statusText(): string {
    return `3 ${this.parameters.typeName} ${this.#deviceNumber} ${this.#core.doubts.deviceStatus}`;
  }

  // Ends of I/O

  /**
   * The image was read into `image`, or could not be read (`errno` > 0). Follows `disk_resume` of dm-log.c,
   * with one difference: after a read error nothing is in sync, under `nosync` too. Returns null, or why the
   * image was refused: then nothing is in sync, nothing is ever written, and every FLUSH fails.
   *
   * @param subject null: the legs are unknown.
   */
  imageRead(errno: number, effects: Effects, subject: ImageSubject | null = null): string | null {
    const core = this.#core;
    if (subject?.doubt?.copies === false) {
      core.doubts.firstLegUntrusted = true;
      core.doubts.untrustedReason = subject.doubt.reason;
      this.imageRefused(Errno.EINVAL, effects);
      return null;
    }
    const problem = errno === 0 ? adoptImage(core, this.reconnected, subject) : null;
    if (problem !== null) {
      this.imageRefused(Errno.EINVAL, effects);
      return problem;
    }
    this.becomeLive();
    if (errno !== 0) {
      adoptUnreadable(core, subject);
      core.doubts.deviceStatus = 'D';
    }
    this.commit();
    if (!core.shadow.hasMarks) {
      this.#waitResume.answer(errno, effects.late);
      return null;
    }
    this.#writes.writeFor(this.#waitResume, effects);
    return null;
  }

  /**
   * After {@link restore}: the daemon must read `image` and call {@link imageRestored} before any request.
   */
  get needsImage(): boolean {
    return (this.state === 'live' || this.state === 'suspended') && !this.#core.doubts.refused;
  }

  /**
   * The image was read for a log that an earlier daemon served. The read shows what is on stable media,
   * except for blocks whose write was under way when that daemon died: it may have come from a volatile
   * cache. Those are written again, and so is what was marked since.
   */
  imageRestored(errno: number, effects: Effects): void {
    this.#writes.restore(errno, effects);
    // Without its record a labelled log makes no used disks equal before a first write. So no region may become
    // clean before it was copied.
    if (errno !== 0 && this.parameters.labelled === true) this.distrust(0, 0);
    const isWithdrawn = this.state === 'live' && this.#legRecord.withdrawSurvivors();
    this.recordLostWrites(effects);
    if (isWithdrawn) this.#writes.beginMarks(effects);
  }

  /**
   * Another log of this uuid was resumed, so that this table is suspended even if no POSTSUSPEND was
   * received. The image belongs to the other log. False while a write is under way: no log may read the image
   * before that write has ended.
   */
  giveUpImage(effects: Effects): boolean {
    if (this.#core.shadow.isWriting) return false;
    if (this.#core.draining) this.#drain.end(effects);
    this.becomeSuspended();
    return true;
  }

  /**
   * The image must not be read, as another log uses the device. As with a refused image, nothing is in sync
   * and nothing is written.
   */
  imageRefused(errno: number, effects: Effects): void {
    // A live log holds only repetitions, which may end a reconnect (rule: silence, not a wrong answer).
    this.#waitResume.answer(this.state === 'live' ? 0 : errno, effects.late);
    this.#core.doubts.refused = true;
    this.#core.doubts.deviceStatus = 'D';
    this.becomeLive();
  }

  /** The write of `runs` has ended. `errno` 0: it is on stable media. Else its blocks' content is unknown. */
  written(errno: number, effects: Effects): void {
    this.#drain.writeEnded(errno, this.#legRecord.areSurvivorsDue);
    const isNextDue = this.#writes.ended(errno, effects);
    if (isNextDue) this.#writes.beginMarks(effects);
    else if (this.#core.draining) this.#drain.advance(effects);
    else if (errno === 0) this.#writes.beginClears(effects);
    // Never an error: a kernel that reconnects would take it for the answer to its next request.
    if (errno !== 0 || !this.#core.shadow.isWritingMarks) this.#waitResume.answer(0, effects.late);
  }

  /**
   * The legs could not be asked to flush. Nothing is lost by that: the regions stay dirty, and the flush is
   * tried again later.
   */
  legsNotFlushed(effects: Effects): void {
    this.#core.retryLater();
    this.#drain.legsFailed = true;
    this.#legsEnded(false, effects);
  }

  /**
   * The flush of the legs has ended. `flushed` false: a leg failed it, and may have lost earlier writes. Then
   * no dirty region becomes clean before another table has copied it.
   */
  legsFlushed(flushed: boolean, effects: Effects): void {
    const { doubts, lazy } = this.#core;
    if (!flushed || doubts.writesLost) this.#core.loseWrites();
    // The event of a failed FLUSH hides that of a leg which has failed an fsync before.
    else if (doubts.flushFailed) lazy.removeAll();
    else this.#release.cleanOld();
    this.recordLostWrites(effects);
    this.#legsEnded(flushed, effects);
  }

  /** Records that some leg may have lost writes, if that is so. See {@link awaitsVerdict}. */
  recordLostWrites(effects: Effects): void {
    if (this.awaitsVerdict && this.state === 'live') return;
    if (this.#legRecord.recordLostWrites()) this.#writes.beginMarks(effects);
  }

  #legsEnded(flushed: boolean, effects: Effects): void {
    this.#release.flushEnded();
    if (this.#core.draining) return this.#drain.advance(effects);
    if (this.#release.flushAgain(effects)) return;
    if (flushed) this.#release.releaseUnlessLazy(effects);
    this.#writes.beginClears(effects);
  }

  override tick(nowMs: number, effects: Effects): void {
    const core = this.#core;
    core.nowMs = nowMs;
    if (core.draining) return this.#drain.tick(nowMs, effects);
    if (nowMs < core.retryAtMs) return;
    this.#writes.beginClears(effects);
    this.#release.sweep(nowMs, effects);
  }

  /**
   * The legs were seen to differ in regions `from..to-1`, which are dirty from now on, until another table
   * has copied them. Nothing that is dirty becomes clean before. The image shows that from the next write on,
   * at the latest at the suspend that comes with that table.
   */
  distrust(from: number, to: number): void {
    this.#core.loseWrites();
    for (let region = from; region < to; region++) if (this.clean.clear(region)) this.onDirtied(region);
  }

  /** Keeps for the next process that the leg at this place of the table may have lost writes. */
  addFailedLeg(place: number): void {
    this.#core.doubts.addFailedLeg(place);
    this.commit();
  }

  /** The place that {@link addFailedLeg} was given. Null: none, or several. */
  get failedLeg(): number | null {
    return this.#core.doubts.failedLeg;
  }

  /**
   * The daemon has found that what looked like lost writes was a failed read. The log keeps that for the next process,
   * until it has another doubt.
   */
  get isOnlyUnread(): boolean {
    return this.#core.doubts.isOnlyUnread;
  }

  set isOnlyUnread(isIt: boolean) {
    this.#core.doubts.isOnlyUnread = isIt;
    this.commit();
  }

  /** The kernel may have marks that this log lacks. See {@link marksUnknown}. */
  doubtMarks(): void {
    this.#core.doubts.marksUnknown = true;
    this.commit();
    this.distrust(0, this.regionCount);
  }

  /** For a reconnected log whose daemon checks the legs when the table ends. Marks stay until then. */
  ignoreClears(): void {
    this.#core.doubts.lettersUnknown = true;
  }

  /** A leg is suspected of a failure: asks for a flush of the legs, even if no region waits for one. */
  checkLegs(effects: Effects): void {
    if (this.state === 'live') this.#release.flushSoon(effects);
  }

  /**
   * Keeps these regions dirty, as they may be written past the log (rule: hot means durably dirty). Regions
   * that an earlier call has named, and this one does not, must have no such write under way.
   */
  keepHot(runs: RegionRuns, effects: Effects): void {
    const { doubts } = this.#core;
    if (doubts.noHotWrites !== (runs.length === 0)) {
      doubts.noHotWrites = runs.length === 0;
      this.commit();
    }
    if (areSameRuns(runs, this.#core.lazy.pinned)) return;
    this.#release.pin(runs);
    this.#writes.writeHotMarks(effects);
  }

  /** The number of regions in the last {@link keepHot}. */
  get hotCount(): number {
    return regionsIn(this.#core.lazy.pinned);
  }

  /**
   * The daemon can no longer find out whether a leg has failed a hot write. Acts like {@link distrust}.
   * False: no region was hot, so nothing is in doubt.
   */
  distrustHot(): boolean {
    const { doubts } = this.#core;
    if (doubts.noHotWrites) return false;
    doubts.hotUnconfirmed ||= !doubts.writesLost;
    this.#core.loseWrites();
    return true;
  }

  /** {@link distrustHot} was the first reason for another table. */
  get areHotWritesUnconfirmed(): boolean {
    return this.#core.doubts.hotUnconfirmed;
  }

  get isLazyClearOff(): boolean {
    return this.#release.isOff;
  }

  /** The regions of the last {@link keepHot} are dirty on stable media. */
  get areHotMarksDurable(): boolean {
    return this.#writes.areHotMarksDurable;
  }

  /** Each region that is dirty in this live log is dirty on stable media. */
  get areMarksDurable(): boolean {
    return this.state === 'live' && !this.#core.doubts.refused && !this.hasUnwrittenMarks;
  }

  /** Some marks wait for a write, or for its end. False for a refused image, which is never written. */
  get hasUnwrittenMarks(): boolean {
    const { shadow, doubts } = this.#core;
    return !doubts.refused && (shadow.hasMarks || shadow.isWritingMarks);
  }

  /** The log has no reason to distrust its marks, its device or its legs. */
  get isSound(): boolean {
    const { marksUnknown, staysDirty, deviceStatus } = this.#core.doubts;
    return !marksUnknown && !staysDirty && deviceStatus === 'A' && this.needsTable === null;
  }

  /** Changes lazy clear from now on. */
  setLazyClear(options: LazyClearOptions): void {
    this.#release.setLazyClear(options);
  }

  override checkInvariants(): void {
    super.checkInvariants();
    if (this.state === 'constructed') return;
    checkImage(this.#core);
  }
}

/** Throws if invariant 4 or 5 of `DiskLog` does not hold. */
function checkImage(core: DiskCore): void {
  core.lazy.check();
  for (let from = 0; from < core.log.regionCount; from += 8) {
    const clean = core.clean.bytes[from >>> 3] as number;
    // Skips eight regions at once if none is dirty here and clean on the image.
    if (((core.shadow.image[BITMAP_OFFSET + (from >>> 3)] as number) & ~clean) === 0) continue;
    const to = Math.min(from + 8, core.log.regionCount);
    for (let region = from; region < to; region++) checkDirty(core, region);
  }
  for (let region = core.lazy.next(0); region >= 0; region = core.lazy.next(region + 1)) {
    if (core.clean.get(region) || !core.inSync.get(region))
      throw new Error(`invariant 5: region ${region} is held by lazy clear but clean or out of sync`);
  }
}

function checkDirty(core: DiskCore, region: number): void {
  if (!core.clean.get(region) && core.shadow.isClean(region) && !core.shadow.isMustOf(region))
    throw new Error(`invariant 4: region ${region} is dirty, clean on media, and not waiting to be written`);
}
