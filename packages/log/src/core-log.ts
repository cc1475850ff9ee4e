import { RegionBitmap } from '@dmlog/bitmap';
import { Errno, type FrameView, REGIONS_PER_REQUEST_MAX, RequestType } from '@dmlog/protocol';
import {
  countWithin,
  type DirtyLog,
  type LogState,
  type LogSummary,
  type NeedsTable,
  type RegionCounts,
} from './dirty-log.js';
import { type Effects, ReplyKind } from './effects.js';
import { type KeptState, keepOnly, type LogMemory, type MemoryHome, type Section } from './log-memory.js';
import type { LogParameters } from './parameters.js';
import { answerInSync, answerIsClean, answerIsRemoteRecovering, readRegions } from './region-requests.js';
import { missedResume, mustWaitForResume } from './request-kinds.js';
import { ResyncWork } from './resync-work.js';
import { CORE_SECTIONS, coreSections, StateStore } from './state-store.js';

/** {@link CoreLog.resyncState} is kept in the flags from this bit on. Only `core` and `disk` logs get one. */
const RESYNC_STATE_SHIFT = 16;

/** Placeholder for the bitmaps until the log is prepared. */
const UNPREPARED = new RegionBitmap(0);

/**
 * The log that lives in memory: the kernel's `core` log (drivers/md/dm-log.c), corrected where
 * docs/internals/rules.md asks for more.
 *
 * Invariants:
 * 1. `clean` is a subset of `inSync`: what is not in sync is never clean.
 * 2. A region under recovery was not in sync when it was handed out, and there is at most one.
 * 3. `inSync.count` and `clean.count` are the number of their set bits.
 *
 * `DiskLog` builds on it: it overrides the protected hooks, which say what changed.
 */
export class CoreLog implements DirtyLog {
  readonly parameters: LogParameters;
  readonly regionCount: number;
  /** Bit set: all legs agree. Meaningless before RESUME. */
  protected inSync = UNPREPARED;
  /**
   * The image's bitmap. Bit set: no write is under way, and the image may show the region as clean.
   * Meaningless before RESUME.
   */
  protected clean = UNPREPARED;
  /** False: the first leg must not be copied, or there is no leg to copy to. */
  mayCopy = true;
  #state: LogState = 'constructed';
  readonly #work: ResyncWork;
  readonly #store: StateStore;
  #resyncState = 0;
  #interruptedResyncState = 0;
  /** The kernel used this log before, with a daemon whose state is gone. */
  protected readonly reconnected: boolean;
  /** Everything is in sync from RESUME on. */
  readonly #beginsInSync: boolean;
  /** Regions of the request being served. */
  readonly #regions = new Float64Array(REGIONS_PER_REQUEST_MAX);

  /**
   * @param reconnected the kernel already uses this log and its state is gone: no region counts as in sync,
   *   whatever the arguments say (rule: what is lost is not in sync).
   * @param home where the log's state is kept for the next process. Null: nowhere.
   */
  constructor(parameters: LogParameters, reconnected = false, home: MemoryHome | null = null) {
    this.parameters = parameters;
    this.#store = new StateStore(home);
    this.#work = new ResyncWork(parameters.regionCount);
    this.reconnected = reconnected;
    this.regionCount = parameters.regionCount;
    this.#beginsInSync = parameters.kind === 'core' && parameters.syncMode === 'nosync' && !reconnected;
  }

  get state(): LogState {
    return this.#state;
  }

  get needsTick(): boolean {
    return false;
  }

  /**
   * Two numbers that belong to the daemon, kept with the log's state from the first RESUME on. Zeros at
   * first.
   */
  get daemonValues(): readonly [number, number] {
    return this.#store.daemonValues;
  }

  setDaemonValues(values: readonly [number, number]): void {
    if (this.#store.setDaemonValues(values)) this.commit();
  }

  get inSyncCount(): number {
    return this.#beginsInSync && this.#state === 'constructed' ? this.regionCount : this.inSync.count;
  }

  /** Why the mirror needs a reload of its table, or null. */
  get needsTable(): NeedsTable | null {
    return this.reconnected ? 'reconnected' : null;
  }

  /** The kernel has used this log with a daemon whose state is gone. */
  get hasLostState(): boolean {
    return this.reconnected;
  }

  /** False for all regions until RESUME. */
  isInSync(region: number): boolean {
    return this.#state !== 'constructed' && this.inSync.get(region);
  }

  /** False for all regions until RESUME. */
  isClean(region: number): boolean {
    return this.#state !== 'constructed' && this.clean.get(region);
  }

  // For a daemon that copies regions in the kernel's place.

  /**
   * The daemon's resync state, in 16 bits that are kept with the log's state. Zero at first, and after a
   * daemon that did not keep it.
   */
  get resyncState(): number {
    return this.#resyncState;
  }

  setResyncState(saved: number): void {
    this.#resyncState = saved;
    this.commit();
  }

  /** What an earlier daemon has passed to {@link setResyncState} in a first RESUME that it did not finish, or 0. */
  get interruptedResyncState(): number {
    return this.#interruptedResyncState;
  }

  /** False: what is not in sync stays so until the next table. */
  get mayResync(): boolean {
    return this.offersWork;
  }

  /** The first region at or after `from` that is not in sync, or −1. */
  nextOutOfSync(from: number): number {
    return from < this.regionCount ? this.inSync.nextZero(from) : -1;
  }

  /** The daemon has made the legs equal in a region that is out of sync and has no write under way. */
  copied(region: number, effects: Effects): void {
    // In this order: if the process dies in between, the next start finds the region dirty and out of sync.
    this.onCleared(region, effects);
    this.#setInSync(region, effects);
  }

  /** For a core log whose first RESUME is not answered yet: the daemon knows that the legs are equal. */
  setAllInSync(): void {
    this.inSync.fill(true);
    this.clean.fill(true);
  }

  /** A copy has failed, and the kernel does not report that. It gets no region before the next RESUME. */
  copyFailed(): void {
    this.#work.lease = -1;
    this.#work.stop();
    this.commit();
  }

  /** Answers GET_RESYNC_WORK. */
  offerWork(effects: Effects): void {
    if (this.#work.maySearch && this.#state === 'live' && this.offersWork) {
      this.#work.leaseNext(this.inSync);
      this.commit();
    }
    this.#work.answer(effects);
  }

  request(view: FrameView, port: number, effects: Effects): void {
    if (missedResume(this.#state, view)) {
      effects.reply = ReplyKind.UNKNOWN;
      return;
    }
    if (this.#state === 'resuming' && mustWaitForResume(view.type, this.reconnected)) return;
    switch (view.type) {
      case RequestType.IN_SYNC:
        return answerInSync(this.inSync, view, effects);
      case RequestType.MARK_REGION:
        return this.#mark(view, effects);
      case RequestType.CLEAR_REGION:
        return this.#clear(view, effects);
      case RequestType.FLUSH:
        return this.#flush(view, port, effects);
      case RequestType.IS_REMOTE_RECOVERING:
        return answerIsRemoteRecovering(this.inSync, this.offersWork, view, effects);
      case RequestType.GET_SYNC_COUNT:
        return effects.value(this.inSyncCount);
      case RequestType.GET_RESYNC_WORK:
        return this.offerWork(effects);
      case RequestType.SET_REGION_SYNC:
        return this.#setRegionSync(view, effects);
      case RequestType.IS_CLEAN:
        return answerIsClean(this.clean, view, effects);
      default:
        return this.#lifecycle(view, port, effects);
    }
  }

  tick(_nowMs: number, _effects: Effects): void {}

  /**
   * Takes over this log's state from a dead process. Call it before any request. The daemon may die again at
   * any instruction of it. A log that was not resumed yet stays constructed. Returns null, or why the state
   * cannot be trusted: the caller must then discard the log.
   */
  restore(memory: LogMemory): string | null {
    const isLabelled = this.parameters.labelled === true;
    // A damaged bitmap would make all regions dirty, and a labelled mirror would take them for written.
    const found = this.#store.find(memory, this.sections(), isLabelled);
    if (typeof found === 'string') return found;
    if (found.kept === null) {
      this.#interruptedResyncState = found.flags >>> RESYNC_STATE_SHIFT;
      return null;
    }
    this.#state = found.state;
    this.adoptKept(found.kept, found.flags);
    this.#resyncState = (found.flags & ~this.keptFlags) >>> RESYNC_STATE_SHIFT;
    this.#work.restore(found, this.inSync);
    this.commit();
    return null;
  }

  summary(): LogSummary {
    return {
      type: this.parameters.typeName,
      state: this.#state,
      regionSizeSectors: this.parameters.regionSizeSectors,
      regionCount: this.regionCount,
      inSyncCount: this.inSyncCount,
      dirtyCount: this.regionCount - (this.#state === 'constructed' ? 0 : this.clean.count),
      recovering: this.#work.lease < 0 ? null : this.#work.lease,
      deviceStatus: null,
      needsTable: this.needsTable,
    };
  }

  countRegions(from: number, to: number): RegionCounts {
    // The bitmaps are meaningless before RESUME, and may be gone after DTR.
    if (this.#state === 'constructed' || this.#state === 'destroyed' || this.inSync === UNPREPARED)
      return { inSync: 0, clean: 0 };
    return { inSync: countWithin(this.inSync, from, to), clean: countWithin(this.clean, from, to) };
  }

  checkInvariants(): void {
    if (this.#state !== 'constructed') checkBitmaps(this.inSync, this.clean);
  }

  prepare(): void {
    if (this.inSync !== UNPREPARED) return;
    this.takeBitmaps(this.#store.allocate(this.sections()));
    if (!this.#beginsInSync) return;
    this.inSync.fill(true);
    this.clean.fill(true);
  }

  /**
   * Keeps the fields for the next process. Call it before a reply depends on them. Bitmaps need no commit.
   */
  protected commit(): void {
    this.#store.commit(
      this.keptState,
      this.keptFlags | (this.#resyncState << RESYNC_STATE_SHIFT),
      this.#work,
    );
  }

  // What a log type keeps for the next process, besides lease and search.

  /** The bitmaps of {@link takeBitmaps}, in its order. */
  protected sections(): Section[] {
    return coreSections(this.regionCount);
  }

  protected takeBitmaps(take: (index: number) => RegionBitmap): void {
    this.inSync = take(CORE_SECTIONS.inSync);
    this.clean = take(CORE_SECTIONS.clean);
  }

  /**
   * Takes the bitmaps over and makes them consistent: the process may have died between two bits that belong
   * together. Every bit is changed on its own, so that the next death may come at any time. A damaged bitmap
   * begins empty: nothing is clean then, which is always safe.
   */
  protected adoptKept(kept: KeptState, _flags: number): void {
    this.takeBitmaps((index) => kept.bitmap(index, !kept.isWhole(index)));
    keepOnly(this.clean, this.inSync);
  }

  /** The state as a later process should find it. */
  protected get keptState(): LogState {
    return this.#state;
  }

  protected get keptFlags(): number {
    return 0;
  }

  // Hooks for a log with a device. The core log has nothing to wait for.

  /** `region` has turned from clean to dirty. */
  protected onDirtied(_region: number): void {}

  /** The kernel marked a region, dirty or not. */
  protected onMarked(_region: number): void {}

  /** The kernel cleared a region that is in sync and not clean. */
  protected onCleared(region: number, _effects: Effects): void {
    this.clean.set(region);
  }

  /** The last region that was not in sync was copied. */
  protected onAllInSync(_effects: Effects): void {}

  protected onFlush(_view: FrameView, _port: number, effects: Effects): void {
    effects.ack();
  }

  /** RESUME of a constructed log. Ends in {@link becomeLive}. */
  protected onFirstResume(_view: FrameView, _port: number, effects: Effects): void {
    this.becomeLive();
    effects.ack();
  }

  protected onSuspended(_view: FrameView, _port: number, effects: Effects): void {
    effects.ack();
  }

  /**
   * RESUME of a log that was resumed before: after a suspend, as a repetition, or at the end of a reconnect. The
   * kernel goes on in the middle of its work, and so does the log.
   */
  protected onResumedAgain(_view: FrameView, _port: number, effects: Effects): void {
    effects.ack();
  }

  /** POSTSUSPEND was repeated. */
  protected onSuspendedAgain(_view: FrameView, _port: number, effects: Effects): void {
    effects.ack();
  }

  /** Answers all requests that still wait: the kernel has given the log up. */
  protected onDestroyed(_effects: Effects): void {}

  /** False: what is not in sync stays so. */
  protected get offersWork(): boolean {
    return this.mayCopy;
  }

  protected statusText(): string {
    return `1 ${this.parameters.typeName}`;
  }

  protected becomeResuming(): void {
    this.#state = 'resuming';
    this.commit();
  }

  protected becomeLive(): void {
    this.#state = 'live';
    this.#work.searchFrom = 0;
    this.commit();
  }

  protected becomeSuspended(): void {
    this.#state = 'suspended';
    this.#work.lease = -1;
    this.commit();
  }

  #mark(view: FrameView, effects: Effects): void {
    if (this.#markAll(view)) effects.ack();
    else effects.fail(Errno.EINVAL);
  }

  /** Marks every region that the payload names, and none if one of them is out of range. */
  #markAll(view: FrameView): boolean {
    if (!readRegions(view, this.regionCount, this.#regions)) return false;
    const count = view.regionCount;
    const regions = this.#regions;
    const clean = this.clean;
    for (let i = 0; i < count; i++) {
      const region = regions[i] as number;
      this.onMarked(region);
      if (clean.clear(region)) this.onDirtied(region);
    }
    return true;
  }

  #clear(view: FrameView, effects: Effects): void {
    if (!readRegions(view, this.regionCount, this.#regions)) return effects.fail(Errno.EINVAL);
    const count = view.regionCount;
    const regions = this.#regions;
    const { clean, inSync } = this;
    for (let i = 0; i < count; i++) {
      const region = regions[i] as number;
      // Unlike the kernel's core log, this log never cleans a region that is not in sync: it must be
      // recovered.
      if (!clean.get(region) && inSync.get(region)) this.onCleared(region, effects);
    }
    effects.ack();
  }

  #flush(view: FrameView, port: number, effects: Effects): void {
    if (!this.#markAll(view)) return effects.fail(Errno.EINVAL);
    this.onFlush(view, port, effects);
  }

  #setInSync(region: number, effects: Effects): void {
    this.inSync.set(region);
    if (this.inSync.count === this.regionCount) this.onAllInSync(effects);
  }

  #setRegionSync(view: FrameView, effects: Effects): void {
    const region = view.region(0);
    if (!(region < this.regionCount)) return effects.fail(Errno.EINVAL);
    // Only the daemon that handed the region out knew whether a leg has failed a flush since the copy.
    const counts = region === this.#work.lease || !this.hasLostState;
    if (region === this.#work.lease) this.#work.lease = -1;
    if (!view.inSync()) {
      this.#work.stop();
      this.inSync.clear(region);
      this.onMarked(region);
      if (this.clean.clear(region)) this.onDirtied(region);
    } else if (counts) this.#setInSync(region, effects);
    // After the bit: a lease that is kept too long is offered again, one that is forgotten too early is not.
    this.commit();
    effects.ack();
  }

  #lifecycle(view: FrameView, port: number, effects: Effects): void {
    switch (view.type) {
      case RequestType.GET_REGION_SIZE:
        return effects.value(this.parameters.regionSizeSectors);
      case RequestType.RESUME:
        return this.#resume(view, port, effects);
      case RequestType.PRESUSPEND:
        // The kernel has stopped recovery; what was handed out will not come back.
        this.#work.lease = -1;
        this.commit();
        return effects.ack();
      case RequestType.POSTSUSPEND:
        return this.#postsuspend(view, port, effects);
      case RequestType.DTR:
        this.#state = 'destroyed';
        effects.destroyed = true;
        this.onDestroyed(effects);
        return effects.ack();
      case RequestType.STATUS_INFO:
        effects.reply = ReplyKind.TEXT;
        effects.text = this.statusText();
        return;
      case RequestType.STATUS_TABLE:
        effects.reply = ReplyKind.TEXT;
        effects.text = this.parameters.argumentText;
        return;
      default:
        return effects.fail(Errno.EINVAL);
    }
  }

  #postsuspend(view: FrameView, port: number, effects: Effects): void {
    this.#work.lease = -1;
    if (this.#state === 'suspended') return this.onSuspendedAgain(view, port, effects);
    if (this.#state !== 'live') return effects.ack();
    this.#state = 'suspended';
    this.onSuspended(view, port, effects);
    this.commit();
  }

  #resume(view: FrameView, port: number, effects: Effects): void {
    if (this.#state === 'suspended') this.becomeLive();
    if (this.#state === 'live') return this.onResumedAgain(view, port, effects);
    this.prepare();
    this.onFirstResume(view, port, effects);
  }

  /** @deprecated Use {@link daemonValues}. */
  get notes(): readonly [number, number] {
    return this.daemonValues;
  }

  /** @deprecated Use {@link setDaemonValues}. */
  note(values: readonly [number, number]): void {
    this.setDaemonValues(values);
  }

  /** @deprecated Use {@link resyncState}. */
  get resyncNote(): number {
    return this.resyncState;
  }

  /** @deprecated Use {@link setResyncState}. */
  noteResync(saved: number): void {
    this.setResyncState(saved);
  }
}

/** Throws if invariant 1 or 3 of `CoreLog` does not hold. */
function checkBitmaps(inSync: RegionBitmap, clean: RegionBitmap): void {
  // Checks eight regions at a time, and finds the exact region only after a mismatch.
  for (let from = 0; from < clean.regionCount; from += 8) {
    const at = from >>> 3;
    const wrong = (clean.bytes[at] as number) & ~(inSync.bytes[at] as number);
    if (wrong === 0) continue;
    const region = from + (31 - Math.clz32(wrong & -wrong));
    throw new Error(`invariant 1: region ${region} is clean but not in sync`);
  }
  const inSyncBits = setBits(inSync);
  const cleanBits = setBits(clean);
  if (inSyncBits !== inSync.count) {
    throw new Error(`invariant 3: ${inSyncBits} regions are in sync, the count says ${inSync.count}`);
  }
  if (cleanBits !== clean.count) {
    throw new Error(`invariant 3: ${cleanBits} regions are clean, the count says ${clean.count}`);
  }
}

/**
 * Counts the bits anew. The last region is counted apart, as a range of all regions returns the cached count.
 */
function setBits(bitmap: RegionBitmap): number {
  const last = bitmap.regionCount - 1;
  return last < 0 ? 0 : bitmap.countRange(0, last) + (bitmap.get(last) ? 1 : 0);
}
