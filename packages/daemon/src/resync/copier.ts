import type { CopyFailure, LegIo, openLegs } from '@dmlog/block-device/internal';
import {
  BY_KERNEL,
  completePlacesOf,
  copiesQueried,
  countsCopies,
  decodeResync,
  encodeResync,
  failedLegsOf,
  isDaemonCopying,
  mayAnswerEarly,
  ResyncMode,
  type ResyncState,
  sourceCountOf,
  withoutCopier,
} from '@dmlog/legs/internal';
import { type CoreLog, DiskLog, Effects } from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import type { LateValues } from '../requests/late-values.js';
import type { LateReply, ServedCopier } from '../requests/served.js';
import type { CopyLimits } from './copy-limits.js';
import { CopyReport, type RewriteListener } from './copy-report.js';
import { CopyRuns } from './copy-runs.js';
import type { LostBlocks } from './lost-blocks.js';
import { type OnDemandInit, OnDemandRebuild } from './on-demand-rebuild.js';
import type { OpenLegs, Run } from './running-copies.js';
import type { LegTraffic } from './write-drain.js';

/** What the copiers of one daemon share. */
export interface CopierParts {
  readonly limits: CopyLimits;
  readonly lostBlocks?: LostBlocks | undefined;
  readonly onRewritten?: RewriteListener | undefined;
  /** Late answers to IN_SYNC and to GET_RESYNC_WORK. */
  readonly replyValue: LateValues;
  readonly replyWork: LateValues;
  /** Default: opens this machine's devices. */
  readonly openLegs?: typeof openLegs | undefined;
  /** See `WriteDrain`. Absent: the legs are not this machine's devices. */
  readonly traffic?: (() => LegTraffic | null) | undefined;
  /** See `LastCopy`. Absent: as for {@link traffic}. */
  readonly hidesFailedLeg?: ((uuid: string) => Promise<boolean>) | undefined;
  /** Whether no read of the mirror with this log goes through its table now. */
  readonly areReadsDirect: (uuid: string) => boolean;
  /** Whether all reads of that mirror wait above its table. Absent: no. */
  readonly areReadsStopped?: (uuid: string) => boolean;
  /** Resolves when no read of that mirror reaches a leg directly. */
  readonly stopDirectReads: (uuid: string) => Promise<void>;
}

export interface CopierInit extends Omit<CopierParts, 'openLegs' | 'stopDirectReads'>, OnDemandInit {
  readonly uuid: string;
  /** New, or restored. */
  readonly log: CoreLog;
  /**
   * The legs of the table, in its order. Null: the daemon must leave them to the kernel. With `mayLackLegs`, a leg
   * that cannot be opened fails its I/O instead.
   */
  readonly openTableLegs: (mayLackLegs: boolean) => Promise<readonly LegIo[] | null>;
  /** Whether the mirror's device is being removed, and so shows no table. Never rejects. */
  readonly isRemoved?: () => Promise<boolean>;
  /** Whether this process may do anything for the log now. */
  readonly isServed: () => boolean;
  /** Runs `run` now, or after a hand-over that fails. */
  readonly whenServed: (run: () => void) => void;
  /** Runs a step of the log, and performs its effects. */
  readonly step: (change: (effects: Effects) => void) => void;
  readonly onCopied: () => void;
  /** Has the kernel read this region, so that it asks for work. Never rejects. */
  readonly wakeKernel: (region: number, isNeeded: () => boolean) => Promise<void>;
  /** A copy has failed, or could not begin. */
  readonly onFailed: () => void;
  /** See {@link Copier.needsTable}. Called often. */
  readonly onTableNeeded: () => void;
  readonly reply: LateReply;
  readonly logger: Logger;
}

/** Stands in the place of a region number for a GET_RESYNC_WORK request. */
const WORK = -1;

interface Query {
  readonly seq: number;
  readonly port: number;
  readonly region: number;
}

/**
 * Copies the regions of a local mirror that are out of sync, in the kernel's place (rule: every write goes to
 * every leg).
 *
 * The kernel asks IN_SYNC before it reads or writes a region, and never gets a "no": it would write one leg
 * alone. For a region that is out of sync the answer comes at once where `mayAnswerEarly` allows, and
 * otherwise when the region is copied. Copies and writes never meet: a marked region is skipped, and the mark
 * of a region waits for its copy under way. After a failure the copier gives up for the rest of the table's
 * life: see `ResyncMode`.
 */
export class Copier implements ServedCopier {
  readonly #init: CopierInit;
  readonly #runs: CopyRuns;
  readonly #report: CopyReport;
  readonly #onDemand: OnDemandRebuild;
  readonly #effects = new Effects();
  #state: ResyncState;
  #legs: OpenLegs | 'closed' | 'opening' = 'closed';
  /**
   * Whether the table is known to be in use (rule: copy only under a table in use). `if-asked`: the device is
   * not suspended, so the table is in use if the kernel still asks this log for its status.
   */
  #inUse: 'yes' | 'if-asked' | 'unknown' = 'unknown';
  /**
   * The last region of the resync, if it is copied and not yet reported to the log. The kernel must be the
   * first to see a full count, so that a program that waits for the end finds the mirror closed again.
   */
  #last: number | null = null;
  /** The kernel has asked for work since the last copy ended. It then asks for the sync count, too. */
  #hasAskedForWork = false;
  #queries: Query[] = [];
  #whenIdle: (() => void)[] = [];
  /** Marks that wait for a copy. */
  #heldMarks: Omit<Query, 'region'>[] = [];
  /** Only the previous daemon knew which of the regions that are out of sync are being written. */
  readonly #areMarksUnknown: boolean;
  #isHeld = false;
  #isClosed = false;

  constructor(init: CopierInit) {
    this.#init = init;
    this.#state = decodeResync(init.log.resyncState);
    this.#areMarksUnknown = this.hasAnsweredEarly || init.log.hasLostState;
    this.#report = new CopyReport(init.uuid, init.logger, init.onRewritten);
    this.#onDemand = new OnDemandRebuild(init);
    this.#runs = new CopyRuns({
      log: init.log,
      uuid: init.uuid,
      limits: init.limits,
      lostBlocks: init.lostBlocks,
      isAborted: () => this.#isClosed,
      onRewritten: (...found) => this.#report.rewritten(...found),
      onEnded: (run, failure) => this.#ended(run, failure),
      onReady: () => this.#advance(),
    });
  }

  /** False: the log answers all requests by itself. */
  get isActive(): boolean {
    return this.#state.mode !== ResyncMode.KERNEL || !this.#runs.isIdle || this.#last !== null;
  }

  get isBusy(): boolean {
    return !this.#runs.isIdle;
  }

  get nextRegion(): number | null {
    const { log } = this.#init;
    const region = isDaemonCopying(this.#state) && log.state === 'live' ? log.nextOutOfSync(0) : -1;
    return region < 0 ? null : region;
  }

  /** The places in the table of legs that have failed a write. */
  get failedLegs(): readonly number[] {
    return this.#isOnDemand ? this.#onDemand.failed : failedLegsOf(this.#state);
  }

  /** The regions whose IN_SYNC is not answered yet. */
  get awaitedRegions(): number[] {
    return this.#queries.flatMap(({ region }) => (region === WORK ? [] : region));
  }

  /** The legs that the plan copies from. It outlives the daemon. */
  get sourceCount(): number {
    return sourceCountOf(this.#state);
  }

  /** See `completePlacesOf`. */
  get completePlaces(): readonly number[] | null {
    return completePlacesOf(this.#state);
  }

  /** After a failure such a rebuild may call a region in sync that its target lacks. */
  get rebuildsFromSeveral(): boolean {
    return withoutCopier(this.#state).mode === ResyncMode.ON_DEMAND;
  }

  get #isOnDemand(): boolean {
    return this.#state.mode === ResyncMode.ON_DEMAND;
  }

  get failure(): string | null {
    return this.#report.failure;
  }

  get hasAnsweredEarly(): boolean {
    return this.#state.hasAnsweredEarly === true;
  }

  get isFinishing(): boolean {
    return isDaemonCopying(this.#state) && this.#runs.hasPassedAll;
  }

  /** The regions that are left may be under a write, and only a suspend is sure to end that. */
  get needsTable(): boolean {
    return isDaemonCopying(this.#state) && (this.#areMarksUnknown || this.#runs.isBlocked);
  }

  /** The previous table had only regions left that were being written: answer none of them early. */
  finishOnly(): void {
    this.#runs.hasPassedAll = true;
  }

  /** Call it before the table's first RESUME is answered. */
  plan(state: ResyncState): void {
    this.#state = state;
    this.#init.log.setResyncState(encodeResync(state));
  }

  /** True: the request is answered by `effects`, and the log must not see it. */
  takes(view: FrameView, port: number, effects: Effects): boolean {
    const { log } = this.#init;
    switch (view.type) {
      case RequestType.IN_SYNC: {
        const region = view.region(0);
        // The kernel asks only about a region without writes, also if it has lost that region's CLEAR.
        this.#runs.written.delete(region);
        const isOutOfSync = log.state === 'live' && region < log.regionCount && !log.isInSync(region);
        return isOutOfSync && this.#handleQuery({ seq: view.seq, port, region }, effects);
      }
      case RequestType.MARK_REGION:
      case RequestType.FLUSH:
        return this.#holdsMarks(view, port, effects);
      case RequestType.CLEAR_REGION: {
        const { written } = this.#runs;
        const before = written.size;
        for (let i = 0; i < view.regionCount && written.size > 0; i++) written.delete(view.region(i));
        if (written.size < before) this.#advance();
        return false;
      }
      case RequestType.GET_RESYNC_WORK:
        if (log.state !== 'live') return false;
        // The kernel asks this only between a resume and the next suspend.
        this.#inUse = 'yes';
        this.#hasAskedForWork = true;
        return this.#handleQuery({ seq: view.seq, port, region: WORK }, effects);
      case RequestType.STATUS_INFO:
        if (this.#inUse === 'if-asked') this.#inUse = 'yes';
        this.#advance();
        return false;
      case RequestType.SET_REGION_SYNC:
        // The kernel keeps that region as out of sync, and may write it without a request.
        if (!view.inSync()) this.#giveUp();
        this.#advance();
        return false;
      case RequestType.PRESUSPEND:
        this.#inUse = 'unknown';
        return false;
      case RequestType.POSTSUSPEND:
      case RequestType.DTR:
        return this.stopFor(view.seq, port, effects);
      default:
        return false;
    }
  }

  /** The mirror's device was seen to be resumed, after this process began to listen. */
  deviceIsResumed(): void {
    if (this.#inUse === 'unknown') this.#inUse = 'if-asked';
  }

  /** The table is not in use any more: no further copy begins. */
  stop(): void {
    this.#inUse = 'unknown';
    this.#finish();
    for (const { seq, port } of this.#queries.splice(0)) this.#init.reply(seq, port, Errno.EAGAIN);
    this.#repeatMarks();
    this.#closeLegs();
  }

  stopFor(seq: number, port: number, effects: Effects): boolean {
    this.stop();
    if (this.#runs.isIdle) return false;
    this.#whenIdle.push(() => this.#init.reply(seq, port, Errno.EAGAIN));
    effects.later();
    return true;
  }

  hold(isHeld: boolean): void {
    this.#isHeld = isHeld;
    this.#advance();
  }

  close(): void {
    this.#isClosed = true;
    this.#closeLegs();
  }

  /**
   * Records the regions that a request marks. True: one is being copied, and the request is repeated after
   * that.
   */
  #holdsMarks(view: FrameView, port: number, effects: Effects): boolean {
    const { log } = this.#init;
    let isHeld = false;
    for (let i = 0; i < view.regionCount && log.state === 'live'; i++) {
      const region = view.region(i);
      if (region === this.#last) this.#finish();
      if (this.#runs.has(region)) isHeld = true;
      else if (region < log.regionCount && !log.isInSync(region)) this.#runs.written.add(region);
    }
    if (!isHeld) return false;
    this.#heldMarks.push({ seq: view.seq, port });
    effects.later();
    return true;
  }

  #repeatMarks(): void {
    for (const { seq, port } of this.#heldMarks.splice(0)) this.#init.reply(seq, port, Errno.EAGAIN);
  }

  /** The next table of a log in memory would copy everything, so such a log must never need one. */
  #answersEarly(): boolean {
    const { log, uuid, areReadsDirect } = this.#init;
    if (this.#runs.hasPassedAll || !(log instanceof DiskLog)) return false;
    if (!mayAnswerEarly(this.#state, () => areReadsDirect(uuid))) return false;
    if (!this.hasAnsweredEarly) this.plan({ ...this.#state, hasAnsweredEarly: true });
    this.#runs.share();
    return true;
  }

  #handleQuery(query: Query, effects: Effects): boolean {
    this.#finish();
    this.#review();
    const isTaken = query.region !== WORK || this.isActive;
    if (isTaken && !this.#answer(query.region, effects)) {
      this.#queries.push(query);
      effects.later();
    }
    this.#advance();
    return isTaken;
  }

  /** False: the answer has to wait. */
  #answer(region: number, effects: Effects): boolean {
    const { log } = this.#init;
    if (region !== WORK) {
      const isEqual = log.isInSync(region) || this.#answersEarly() || this.#onDemand.takeAllowed(region);
      if (!isEqual && (copiesQueried(this.#state) || this.#runs.has(region))) return false;
      effects.value(isEqual || this.#state.mode === ResyncMode.HALTED ? 1 : 0);
      return true;
    }
    // An idle kernel does not ask again. So it waits until it is known that the daemon can copy.
    if (this.#onDemand.isDeciding || (isDaemonCopying(this.#state) && typeof this.#legs === 'string'))
      return false;
    effects.pair(0, 0);
    return true;
  }

  /** Answers the requests and begins the copies that have become possible. */
  #advance(): void {
    const { log, isServed, reply, replyValue, replyWork } = this.#init;
    if (this.#isClosed || !isServed()) return;
    if (this.#runs.isIdle) for (const run of this.#whenIdle.splice(0)) run();
    if (log.state !== 'live') return this.#closeLegs();
    this.#review();
    const effects = this.#effects;
    for (const query of this.#queries.splice(0)) {
      const { seq, port, region } = query;
      if (!this.#answer(region, effects)) this.#queries.push(query);
      else if (region !== WORK) replyValue(seq, port, effects.first);
      else if (this.isActive) replyWork(seq, port, 0, 0);
      // The log answers the repetition.
      else reply(seq, port, Errno.EAGAIN);
    }
    const isWanted = copiesQueried(this.#state) && (this.#inUse === 'yes' || this.#queries.length > 0);
    if (!isWanted) return this.#closeLegs();
    if (this.#onDemand.isDeciding) return;
    const legs = this.#legs;
    if (legs === 'closed') void this.#open();
    if (typeof legs === 'string' || this.#isHeld || this.#last !== null) return;
    if (this.#isOnDemand) return this.#copyOnDemand(legs);
    for (const { region } of this.#queries) this.#runs.beginUrgent(region, legs);
    if (this.#inUse !== 'yes' || this.#queries.length > 0) return;
    if (!this.#areMarksUnknown) this.#runs.beginBackground(legs);
    if (this.needsTable) this.#init.onTableNeeded();
  }

  #copyOnDemand(legs: OpenLegs): void {
    const usable = this.#onDemand.usable(legs);
    for (const { region } of this.#queries) {
      if (usable === null) return this.#cannotCopy(true);
      this.#runs.beginUrgent(region, usable);
    }
  }

  /** See {@link OnDemandRebuild.decide}. */
  #cannotCopy(hasSource: boolean): void {
    const { log, whenServed } = this.#init;
    if (!this.#isOnDemand || this.#onDemand.isDeciding) return;
    void this.#onDemand.decide(hasSource, this.#state.legs, this.awaitedRegions).then((state) =>
      whenServed(() => {
        this.#onDemand.isDeciding = false;
        if (log.state === 'live' && state !== null) this.plan(state);
        this.#advance();
      }),
    );
  }

  /** Ends the copier's work if there is none left, or the log forbids it. */
  #review(): void {
    const { log } = this.#init;
    if (!copiesQueried(this.#state)) return;
    if (log.inSyncCount === log.regionCount) this.plan({ ...BY_KERNEL, legs: this.failedLegs });
    else if (!log.mayResync) this.#giveUp();
  }

  #giveUp(): void {
    const { log } = this.#init;
    if (!isDaemonCopying(this.#state)) return;
    this.plan(log.inSyncCount === log.regionCount ? BY_KERNEL : withoutCopier(this.#state));
  }

  async #open(): Promise<void> {
    const { openTableLegs, limits, whenServed, onFailed } = this.#init;
    this.#legs = 'opening';
    let error: unknown = null;
    const [legs] = await Promise.all([
      openTableLegs(this.rebuildsFromSeveral).catch((cause: unknown) => {
        error = cause;
        return null;
      }),
      limits.readPercent(),
    ]);
    const isRemoved = legs === null && (await this.#init.isRemoved?.()) === true;
    this.#legs =
      legs === null ? 'closed' : { legs, sources: this.#state.legs.flatMap((at) => legs[at] ?? []) };
    if (this.#isClosed) return this.#closeLegs();
    whenServed(() => {
      if (legs === null && copiesQueried(this.#state) && !this.#isClosed) {
        this.#giveUp();
        // The kernel's copies would make the other sources stale, just before the table ends.
        if (isRemoved && this.#isOnDemand && this.awaitedRegions.length === 0) this.#inUse = 'unknown';
        else this.#cannotCopy(false);
        const isHalted = this.#state.mode === ResyncMode.HALTED;
        this.#report.notOpened(error, isHalted);
        if (isHalted) onFailed();
      }
      this.#advance();
    });
  }

  #ended({ from, to }: Run, failure: CopyFailure | null): void {
    const { log, wakeKernel, whenServed } = this.#init;
    if (this.#isClosed || failure?.kind === 'aborted') return this.#closeLegs();
    if (failure === null && !countsCopies(this.#state, log.hasLostState)) this.#onDemand.allowOnce(from);
    else if (log.state === 'live' && failure === null) {
      const isLast = log.inSyncCount + to - from === log.regionCount && this.#inUse === 'yes';
      const isWithheld = isLast && this.#queries.length === 0;
      this.#reportCopied(from, isWithheld ? to - 1 : to);
      if (isWithheld) this.#last = to - 1;
      this.#hasAskedForWork = false;
      const isNeeded = (): boolean => !this.#isClosed && !this.#hasAskedForWork;
      if (isLast) void wakeKernel(to - 1, isNeeded).then(() => whenServed(() => this.#finish()));
    } else if (log.state === 'live' && failure !== null) this.#failed({ from, to }, failure);
    whenServed(() => this.#repeatMarks());
    this.#advance();
  }

  #failed({ from, to }: Run, failure: CopyFailure): void {
    const { log, onFailed, wakeKernel } = this.#init;
    const places = failure.kind === 'write' ? failure.places : [];
    if (failure.kind === 'write' && this.#onDemand.excuses(from, places)) return;
    // The sequence matters: the next daemon must not give the kernel work while a leg is failing.
    log.copyFailed();
    this.plan(withoutCopier(this.#state, places));
    if (this.#isOnDemand) {
      this.#onDemand.add(places);
      // Later copies skip these legs, so their regions must stay dirty.
      if (places.length > 0 && log instanceof DiskLog) log.distrust(0, 0);
    }
    this.#report.failed(failure);
    onFailed();
    if (failure.kind !== 'read') return;
    if (this.#queries.some(({ region }) => region >= from && region < to)) this.#cannotCopy(false);
    // If the source is dead, the kernel has to see that itself: it then holds writes, and does not fail
    // them. The read avoids this run, where there may be just a bad sector.
    void wakeKernel(from > 0 ? 0 : log.regionCount - 1, () => !this.#isClosed);
  }

  #reportCopied(from: number, to: number): void {
    const { log, step, onCopied } = this.#init;
    step((effects) => {
      for (let region = from; region < to; region++) log.copied(region, effects);
    });
    onCopied();
  }

  #finish(): void {
    const last = this.#last;
    if (last === null) return;
    this.#last = null;
    if (this.#init.log.state === 'live') this.#reportCopied(last, last + 1);
    this.#advance();
  }

  /** Closes the legs, because an open leg could not be removed after its table. */
  #closeLegs(): void {
    const legs = this.#legs;
    if (typeof legs === 'string' || !this.#runs.isIdle) return;
    this.#legs = 'closed';
    for (const leg of legs.legs) void leg.close();
  }
}
