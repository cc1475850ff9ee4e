import { withTimeout } from '@dmlog/base';
import { LostWritesError, mayHaveLostWrites } from '@dmlog/block-device/internal';
import { isLvmUuid } from '@dmlog/device-mapper/internal';
import {
  decodeResync,
  missingLegs,
  planLoss,
  ResyncMode,
  staleInTable,
  withFailed,
  withFirstAlone,
  withStaleKept,
} from '@dmlog/legs/internal';
import {
  CoreLog,
  type DirtyLog,
  DiskLog,
  type Effects,
  type RecordedLegs,
  ReplyKind,
  readImageRecord,
  type SyncMode,
} from '@dmlog/log';
import { type ImageSubject, isComplete, isCopying } from '@dmlog/log/internal';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { MapperDevice } from '../devices/mapper-control.js';
import { isSyncEventDue } from '../devices/mirror-events.js';
import type { LabelledLegs } from '../devices/opened-store.js';
import { findEvents, mapperControl } from '../devices/store.js';
import type { LateValues } from '../requests/late-values.js';
import type { LateReply, Served } from '../requests/served.js';
import { EVENT_CHECK_MS_MAX, EventPoll } from './event-poll.js';
import { HeldFailures } from './held-failures.js';
import { survivorsOfDrop } from './held-table.js';
import { LeavingLeg } from './leaving-leg.js';
import type { LegFailover } from './leg-failover.js';
import type { LogStandby } from './log-standby.js';
import type { MemoryLegs } from './memory-legs.js';
import { doubtDeadFirst } from './probe-legs.js';
import { SurvivorCheck, type SurvivorProbe } from './survivor-check.js';
import { TableFacts } from './table-facts.js';
import type { WatchedMirror } from './watched-mirror.js';

export interface ServedLegsInit {
  readonly uuid: string;
  readonly log: DirtyLog;
  /** `major:minor`, or null. */
  readonly logDevice: string | null;
  readonly labelled?: LabelledLegs | undefined;
  /** Records stale legs while no log device does. Null: nothing does. */
  readonly memory: MemoryLegs | null;
  /** Null for a core log. */
  readonly standby: LogStandby | null;
  /** The log of the table that this one replaces, during RESUME. */
  readonly previous: () => Served | null;
  /** The kernel has loaded another table with this log, and has not resumed it. */
  readonly hasWaitingTable: () => boolean;
  /** The places in the table of legs that have failed a copy of the daemon. */
  readonly failedCopies: () => readonly number[];
  /** See `DeviceIoInit`. */
  readonly checkHotWrites?: () => Promise<void> | undefined;
  readonly failover: LegFailover | null;
  readonly survivorProbe?: SurvivorProbe | undefined;
  /** See `LeavingLegInit`. */
  readonly commandEnded?: (() => Promise<void>) | undefined;
  readonly reply: LateReply;
  readonly replyCount: LateValues;
  /** Whether this process may still do anything for the log. */
  readonly isServed: () => boolean;
  /** Runs `run` now, or after a hand-over that fails; never once the log is closed. */
  readonly whenServed: (run: () => void) => void;
  /** Runs a step of the log, and performs its effects. */
  readonly step: <Result>(change: (effects: Effects) => Result) => Result;
}

/** The leg handling of a served log. Connects the log, the kernel's requests and the {@link LegFailover}. */
export class ServedLegs implements WatchedMirror {
  readonly uuid: string;
  readonly memory: MemoryLegs | null;
  readonly facts: TableFacts;
  /** Null for a bare mirror. */
  readonly survivors: SurvivorCheck | null;
  /** Null for a bare mirror. */
  readonly leaving: LeavingLeg | null;
  /** Null: the legs are left to the operator, or to LVM. */
  failover: LegFailover | null;
  /**
   * The kernel has received a full sync count, perhaps only for `dmsetup status`. Before that each event is a
   * failure.
   */
  hasReportedFullSync: boolean;
  unflushedLegs: readonly string[] = [];
  readonly #init: ServedLegsInit;
  readonly #core: CoreLog | null;
  readonly #disk: DiskLog | null;
  readonly #held: HeldFailures;
  /**
   * The kernel acknowledges a write that a leg failed, without waiting for a reload. True while that is
   * unknown.
   */
  acknowledgesFailed = true;
  readonly #events = new EventPoll(this);
  /** The legs when the failover last had a failure on record. */
  #lastFailure: RecordedLegs | null = null;
  /**
   * Counts the full sync counts sent, except those for `dmsetup status`, whose next request is STATUS_INFO.
   */
  #fullCounts: number;
  #wasCountFull = false;
  /** The sync mode with which a core log began. Null: it began before this process. */
  #start: SyncMode | null = null;
  #hasLearnt = false;
  /**
   * A failure has stopped this log's copies, and only an earlier daemon knew the leg. The stale legs are
   * dropped, and their rebuild begins again when they are taken back.
   */
  readonly #wasFoundStopped: boolean;
  /** The kernel's letters may show a failure that this process has not seen. */
  #areLettersDue: boolean;
  /** With {@link #keepsLetters}: the letters of this table have shown a failed write or flush. */
  #hasDeadLetter = false;
  /** Resolves when the mirror's events were first checked. Null: that check is not under way. */
  #watching: Promise<void> | null = null;
  /** `major:minor` of legs that may have lost a write, and of those that have only failed reads. */
  readonly #failed: string[] = [];
  readonly #unreadable: string[] = [];
  #learning: Promise<void> | null = null;
  /** Called when the write of the legs' record has ended. */
  readonly #onRecorded: ((isRecorded: boolean) => void)[] = [];

  constructor(init: ServedLegsInit) {
    this.uuid = init.uuid;
    this.#init = init;
    this.failover = init.failover;
    this.#core = init.log instanceof CoreLog ? init.log : null;
    this.facts = new TableFacts(this.#core);
    this.#disk = init.log instanceof DiskLog ? init.log : null;
    this.memory = this.#disk === null ? init.memory : null;
    this.#held = new HeldFailures(init.reply);
    const { uuid, labelled, survivorProbe: probe } = init;
    this.survivors =
      this.#disk === null || labelled === undefined || probe === undefined
        ? null
        : new SurvivorCheck({
            uuid,
            disk: this.#disk,
            legs: () => this.#withLeaving,
            probe,
            checkHotWrites: () => init.checkHotWrites?.(),
            failedLegs: () => this.#unsoundLegs,
            recordUnflushed: (deviceNumber) => this.#recordUnflushed([deviceNumber]),
            // The kernel resets them at a second full count.
            mayLackLetters: () => this.#fullCounts > 1,
            again: (seq, port) => init.whenServed(() => init.reply(seq, port, Errno.EAGAIN)),
          });
    this.leaving = this.#openLeaving();
    // A core log is exempt: its letters are read after each restart, and its sync count would be one short
    // meanwhile.
    const isFoundAgain = init.log.state === 'live' || init.log.state === 'suspended';
    this.#areLettersDue = isFoundAgain && (this.#disk !== null || this.hasDirectReads);
    const { mode } = decodeResync(this.#core?.resyncNote ?? 0);
    const forgetsFailed = init.labelled !== undefined || mode === ResyncMode.ON_DEMAND;
    this.#wasFoundStopped = forgetsFailed && this.#disk?.needsTable === 'lost-writes';
    if (this.#wasFoundStopped) this.#awaitVerdict();
    this.hasReportedFullSync = isFoundAgain && this.isInSync && !this.#withholdsFullCount;
    this.#fullCounts = Number(this.hasReportedFullSync);
  }

  #openLeaving(): LeavingLeg | null {
    const { labelled, commandEnded, whenServed, step } = this.#init;
    const disk = this.#disk;
    if (disk === null || labelled === undefined || commandEnded === undefined) return null;
    const flushLegs = (): void => step((effects) => disk.checkLegs(effects));
    return new LeavingLeg({ disk, mirror: this, commandEnded, whenServed, flushLegs });
  }

  get hasDirectReads(): boolean {
    return this.#init.log.parameters.directReads === true;
  }

  /** The kernel must not forget a failed leg before the next table, even if the leg cannot be dropped. */
  get #keepsLetters(): boolean {
    return this.hasDirectReads || this.labelled !== undefined;
  }

  /** The letters of a table that was in use without this log may show a failure that no event will repeat. */
  get #withholdsFullCount(): boolean {
    return this.labelled !== undefined && this.#disk?.hasLostState === true;
  }

  get sectors(): number {
    return this.#init.log.parameters.targetSectors;
  }

  get logDevice(): string | null {
    return this.hasDroppedLog ? null : this.#init.logDevice;
  }

  get labelled(): LabelledLegs | undefined {
    return this.#init.labelled;
  }

  get isLive(): boolean {
    return this.#init.isServed() && this.#init.log.state === 'live';
  }

  get isInSync(): boolean {
    const { inSyncCount, regionCount } = this.#core ?? this.#init.log.summary();
    return inSyncCount === regionCount;
  }

  get beginsInSync(): boolean {
    return this.#init.log.parameters.syncMode === 'nosync';
  }

  /** The kernel's worker may have received a full sync count, upon which it raises an event. */
  get mayKnowSync(): boolean {
    return (this.#fullCounts > 0 || !this.#isWatched) && this.isInSync;
  }

  get recorded(): RecordedLegs | null {
    // The record does not describe the legs of a refused table.
    if (this.#disk?.needsTable === 'first-leg') return null;
    return this.#init.memory?.legs ?? this.#disk?.legs ?? null;
  }

  get previousLegs(): RecordedLegs | null {
    const previous = this.#init.previous();
    return previous?.recordedLegs ?? previous?.inheritedLegs ?? null;
  }

  get failedLegs(): string[] {
    const devices = this.recorded?.devices ?? [];
    const failedCopies = this.#init.failedCopies().flatMap((place) => devices[place]?.deviceNumber ?? []);
    return [...failedCopies, ...this.#failed, ...this.#unreadable, ...this.#droppedLegs];
  }

  get #unsoundLegs(): string[] {
    return [...this.failedLegs, ...this.unflushedLegs];
  }

  /** True: the log must not see this POSTSUSPEND yet, and `effects` has the answer. */
  defersSuspend(seq: number, port: number, effects: Effects): boolean {
    return this.isLive && !this.facts.hasWrongFirst && this.survivors?.defers(seq, port, effects) === true;
  }

  /** The record, in which a leg that a command is about to remove still counts as complete. */
  get #withLeaving(): RecordedLegs | null {
    const { recorded } = this;
    return recorded && (this.leaving?.restoredIn(recorded) ?? recorded);
  }

  /** Legs whose drop is on record and was not carried out, as when a daemon ended between the two. */
  get #droppedLegs(): string[] {
    const recorded = this.#withLeaving;
    if (recorded === null || this.#disk?.needsTable !== 'lost-writes') return [];
    if (!this.isInSync && !this.#wasFoundStopped) return [];
    return staleInTable(recorded);
  }

  get hasWaitingTable(): boolean {
    return this.#init.hasWaitingTable();
  }

  /** The kernel's events or the daemon's own I/O indicate a failed leg. */
  get mayHaveFailedLeg(): boolean {
    return (
      this.#events.hasFailed || this.#hasDeadLetter || this.facts.hasLostWrites || this.failedLegs.length > 0
    );
  }

  get hasDroppedLog(): boolean {
    return this.#init.standby?.isDropped === true;
  }

  get hasEqualLegs(): boolean {
    return this.isInSync && !this.acknowledgesFailed && this.#disk?.needsTable === null;
  }

  /**
   * Leaves the legs of a disk log's mirror alone if it belongs to LVM (rule: LVM's legs are LVM's). A leg that
   * an older daemon has dropped from a live table is still taken back.
   */
  recordOwner({ uuid }: MapperDevice): void {
    const { recorded } = this;
    const lacksLeg = this.isLive && recorded !== null && missingLegs(recorded).length > 0;
    if (isLvmUuid(uuid) && !lacksLeg) this.failover = null;
  }

  withholdResync(): void {
    if (this.#core !== null) this.#core.mayCopy = false;
  }

  /** See `CopierInit`. */
  async recordFirstAlone(): Promise<boolean> {
    const { recorded } = this;
    if (recorded?.devices[0]?.staleSince !== null) return false;
    return this.record(withFirstAlone(recorded, Math.floor(Date.now() / 1000)));
  }

  record(planned: RecordedLegs): Promise<boolean> {
    const disk = this.#disk;
    const legs = disk === null ? planned : withStaleKept(planned, this.recorded);
    if (!this.isLive || legs === null) return Promise.resolve(false);
    if (!hasOneComplete(this.recorded)) this.#lastFailure = null;
    if (disk === null || this.hasDroppedLog) return this.#init.memory?.record(legs) ?? Promise.resolve(false);
    return new Promise((resolve) => {
      this.#onRecorded.push(resolve);
      if (!this.#init.step((effects) => disk.recordLegs(legs, effects))) this.#resolveRecord(false);
    });
  }

  /** Judges a disk log's table at its first RESUME, and stops a mirror that must not begin. Never rejects. */
  async judge(isRead: boolean, check: () => Promise<ImageSubject | null>): Promise<ImageSubject | null> {
    const { failover } = this;
    const { standby } = this.#init;
    const subject = (standby === null ? null : await standby.judge(isRead)) ?? (await check());
    if (subject === null) return null;
    // The record decides whether a lone labelled leg starts, also without failover.
    if (failover === null) return this.labelled === undefined ? subject : { ...subject, recordsResync: true };
    const { doubt } = subject;
    const former = isRead && this.#init.previous() !== null ? this.#disk?.image : undefined;
    if (this.#disk?.hasLostState === true) {
      // This table may have begun long ago, and is replaced instead of removed.
      if (doubt?.rightFirst !== undefined) failover.demote(this, doubt);
    } else if (doubt?.rightFirst !== undefined) await failover.refuse(this, doubt);
    else if (former && survivorsOfDrop(subject.devices ?? [], readImageRecord(former), this.labelled))
      this.facts.recordHeld(false);
    else if (doubt === null && isRead && !subject.renewal && this.#disk?.parameters.syncMode === 'default') {
      // A refused log stores no mark, so the kernel must hold its writes.
      const dead = subject.hidesFailures === true ? null : await doubtDeadFirst(this.#disk.legs, subject);
      if (dead !== null) failover.demote(this, dead);
      return { ...subject, doubt: dead, recordsResync: true };
    }
    return { ...subject, recordsResync: true };
  }

  /** A write to the log device has ended. */
  written(): void {
    const disk = this.#disk;
    if (this.#onRecorded.length === 0 || disk?.hasRecordedLegs !== true) return;
    if (!this.hasDroppedLog) return this.#resolveRecord(true);
    void this.record(disk.legs as RecordedLegs).then((isRecorded) => this.#resolveRecord(isRecorded));
  }

  #resolveRecord(isRecorded: boolean): void {
    for (const resolve of this.#onRecorded.splice(0)) resolve(isRecorded);
  }

  failuresRecorded(isDrop = false): void {
    this.#lastFailure = this.recorded;
    this.#held.answer();
    const disk = this.#disk;
    if (disk?.awaitsVerdict !== true || (isDrop && this.#areFailedLegsStale)) return;
    disk.awaitsVerdict = false;
    if (this.isLive) this.#init.step((effects) => disk.recordLostWrites(effects));
  }

  /** The record names each leg that may have lost writes, so the others stay complete. */
  get #areFailedLegsStale(): boolean {
    const failed = this.#unsoundLegs;
    const complete = this.recorded?.devices.filter(isComplete) ?? [];
    return (
      this.survivors?.areLettersReliable === true &&
      !complete.some(({ deviceNumber }) => failed.includes(deviceNumber ?? ''))
    );
  }

  /** Until {@link failuresRecorded}. */
  #awaitVerdict(): void {
    if (this.#disk !== null && this.labelled !== undefined) this.#disk.awaitsVerdict = this.failover !== null;
  }

  lettersRead(hasDead = false): void {
    this.#areLettersDue = false;
    this.#hasDeadLetter ||= hasDead && this.#keepsLetters;
    // After a failed fsync the kernel writes on, to the first leg alone. A disk log detects that by itself.
    if (this.#events.hasFailed && this.acknowledgesFailed && this.#disk === null)
      this.facts.recordLostWrites();
    this.#events.hasFailed = false;
  }

  /** A region could not be written, or copied, to all legs. True if the failover handles the failure. */
  failed(): boolean {
    const { failover } = this;
    if (failover === null || this.recorded === null) {
      if (this.#disk === null) this.lettersRead();
      return false;
    }
    this.#areLettersDue ||= this.#keepsLetters && this.recorded.inTable > 1;
    this.#awaitVerdict();
    failover.suspect(this);
    return true;
  }

  /** The leg cannot be read, and no repair helps. */
  dropUnreadable(deviceNumber: string): void {
    // Its copy of the log may be out of reach as well.
    if (this.labelled !== undefined) return this.failLeg(deviceNumber);
    this.#unreadable.push(deviceNumber);
    this.failed();
  }

  keepUnreadable(): boolean {
    return this.#unreadable.splice(0).length > 0;
  }

  /** The leg has failed a write that the kernel does not show, or has lost its copy of the log. */
  failLeg(deviceNumber: string): void {
    this.#failed.push(deviceNumber);
    // Otherwise the next flush of a log that is in sync would record the leg as complete again.
    if (this.labelled !== undefined) this.#disk?.distrust(0, 0);
    if (!this.failed() && this.labelled !== undefined) this.#recordFailed();
  }

  /**
   * The previous daemon may have ended before it dropped a leg that had lost its copy of the log. A table may also
   * begin with a leg whose label cannot be read. The record then takes it for any absent leg.
   */
  async failUndroppedLegs(): Promise<void> {
    const { labelled, recorded } = this;
    if (labelled === undefined || recorded === null) return;
    for (const { deviceNumber, identity } of recorded.devices.slice(0, recorded.inTable)) {
      const found = await labelled.look(deviceNumber ?? '').catch(() => null);
      const hasFailed = found?.identity !== identity || labelled.leftLegs?.includes(identity ?? '') === true;
      if (hasFailed && this.isLive) this.failLeg(deviceNumber ?? '');
    }
  }

  /** A leg reports lost writes once. If the daemon's own flush has met them, no letter names that leg. */
  flushFailed(failure: Error): void {
    if (mayHaveLostWrites(failure)) this.#awaitVerdict();
    if (!(failure instanceof LostWritesError)) return;
    if (failure.legs.length === 0) this.survivors?.giveUp();
    else this.#recordUnflushed(failure.legs);
    if (this.failover === null && this.labelled !== undefined) this.#recordFailed();
  }

  #recordUnflushed(deviceNumbers: readonly string[]): void {
    this.unflushedLegs = [...new Set([...this.unflushedLegs, ...deviceNumbers])];
    this.survivors?.update();
  }

  /** The failed legs stay in the table. The record keeps `refresh` and `up` from copying from them. */
  #recordFailed(): void {
    const { recorded } = this;
    if (recorded === null || !this.isLive) return;
    const table = recorded.devices
      .slice(0, recorded.inTable)
      .map(({ deviceNumber }) => ({ deviceNumber: deviceNumber ?? '', health: 'A' as const }));
    const plan = planLoss(
      withFailed(table, this.#unsoundLegs),
      recorded,
      this.isInSync,
      Math.floor(Date.now() / 1000),
    );
    if (plan.kind !== 'leave') return;
    this.#disk?.distrust(0, 0);
    void this.record(plan.record);
  }

  /**
   * Polls the events of a core log whose legs are left to the operator or to LVM. Nothing else would poll
   * them.
   */
  watchEvents(mirror: string): void {
    const mapper = this.#disk === null && this.recorded === null && this.isLive ? mapperControl() : null;
    if (mapper !== null) void this.#events.start(async () => () => mapper.device(mirror));
  }

  /** A region was copied to all legs. */
  copied(): void {
    this.#lastFailure = null;
    if (this.memory !== null && this.isInSync) this.failover?.synced(this);
  }

  /**
   * Whether sync counts and answers are guarded. Like the failover, direct reads and labels need the kernel
   * to remember each failure. Otherwise it would write one leg alone.
   */
  get #isWatched(): boolean {
    return (
      this.failover !== null ||
      this.labelled !== undefined ||
      (this.#disk !== null && this.#disk.parameters.directReads === true)
    );
  }

  /** The log has served a request; its answer may have to wait. */
  served(view: FrameView, port: number, effects: Effects): void {
    if (this.#isWatched) this.facts.guard(view.type, effects);
    if (view.type === RequestType.GET_SYNC_COUNT) return this.#answerSyncCount(view.seq, port, effects);
    if (view.type === RequestType.STATUS_INFO && this.#wasCountFull) {
      this.#wasCountFull = false;
      this.#fullCounts--;
    }
    if (this.failover === null || effects.reply !== ReplyKind.ACK) return;
    if (view.type === RequestType.SET_REGION_SYNC) {
      if (view.inSync()) this.copied();
      else if (this.acknowledgesFailed && this.#mayLoseLeg) {
        effects.later();
        this.#held.hold(view.seq, port);
      }
    } else if (view.type === RequestType.RESUME) this.#resumes(view.seq, port, effects);
  }

  /**
   * After a failed fsync the kernel asks whether all is in sync. If so, it forgets which leg failed
   * (dm-raid1.c, reset_ms_flags). So the count is one short from the failure until the failover knows the
   * leg. The kernel would also go on to write one leg alone, which direct reads cannot allow under this
   * table.
   *
   * With a stand-in the count is always short. Such a table lacks `handle_errors`, so after that reset the
   * kernel would acknowledge a write or fsync that its only leg has just failed.
   */
  #answerSyncCount(seq: number, port: number, effects: Effects): void {
    const { log, reply, replyCount, isServed, whenServed } = this.#init;
    const { regionCount } = log.parameters;
    this.#wasCountFull = false;
    if (effects.reply !== ReplyKind.VALUE || effects.first < regionCount) return;
    if (!this.#isWatched) return void this.#recordCount(regionCount);
    if (this.recorded?.inTable === 1 || this.#withholdsFullCount) return effects.value(regionCount - 1);
    // After a restart, a lone leg that has failed has taken the record with it.
    if (this.labelled !== undefined && this.recorded === null) return effects.value(regionCount - 1);
    const watching = this.#areLettersDue ? this.#watching : null;
    if (watching === null && !this.#events.isPolling) return void this.#recordCount(regionCount);
    effects.later();
    void (watching === null ? this.#events.checkNow() : withTimeout(watching, EVENT_CHECK_MS_MAX)).then(
      () => {
        const most =
          regionCount - (this.#events.hasFailed || this.#areLettersDue || this.#hasDeadLetter ? 1 : 0);
        if (isServed()) replyCount(seq, port, this.#recordCount(Math.min(most, log.summary().inSyncCount)));
        else whenServed(() => reply(seq, port, Errno.EAGAIN));
      },
    );
  }

  /** Records an answer to GET_SYNC_COUNT, and returns it. */
  #recordCount(count: number): number {
    this.#wasCountFull = count === this.#init.log.parameters.regionCount;
    if (this.#wasCountFull) this.#fullCounts++;
    this.hasReportedFullSync ||= this.#wasCountFull;
    return count;
  }

  /** Whether a failure could change the record. The last complete leg is never recorded as stale. */
  get #mayLoseLeg(): boolean {
    const { recorded } = this;
    if (recorded === null) return this.memory !== null && !this.#hasLearnt;
    return recorded.inTable > 1 && !(hasOneComplete(this.#lastFailure) && hasOneComplete(recorded));
  }

  #resumes(seq: number, port: number, effects: Effects): void {
    if (this.memory === null) return;
    const { log, reply, whenServed } = this.#init;
    // The previous daemon may have died between its verdict and the removal of the mirror.
    if (this.#start === null && this.facts.hasWrongFirst) this.#learning = null;
    // After a reconnect the table was in use already, so its `sync` is ignored.
    this.#start = log.summary().needsTable === 'reconnected' ? 'default' : log.parameters.syncMode;
    if (!this.memory.hasStale && this.previousLegs === null) return;
    effects.later();
    void this.learn().then(() => whenServed(() => reply(seq, port, 0)));
  }

  /**
   * Discovers the legs of a core log. That happens once per table, though the kernel repeats RESUME after 15
   * s.
   */
  learn(): Promise<void> {
    this.#learning ??= this.failover?.learn(this, this.#start) ?? Promise.resolve();
    return this.#learning;
  }

  /** The kernel has resumed a table with this log, or this process has restored the log. */
  resumed(findAcknowledges: () => Promise<boolean> | undefined): void {
    if (!this.#isWatched || !this.isLive) return;
    this.leaving?.restoreAfterCommand();
    this.failover?.resumed(this);
    this.#watching = this.#watch().finally(() => {
      this.#watching = null;
    });
    void findAcknowledges()?.then((found) => {
      this.acknowledgesFailed = found;
    });
  }

  async #watch(): Promise<void> {
    await this.learn();
    this.#hasLearnt = true;
    const { recorded } = this;
    const below = this.#init.logDevice ?? recorded?.devices[0]?.deviceNumber ?? null;
    if (below === null || (recorded?.inTable ?? 0) < 2) {
      this.#areLettersDue = false;
      return this.#held.answer();
    }
    const notes = this.#disk?.notes;
    // The previous daemon may have withheld the full count. An event that looks like its result is a failure then.
    const isAmbiguous =
      this.#areLettersDue &&
      this.#keepsLetters &&
      this.isInSync &&
      notes !== undefined &&
      isSyncEventDue(notes);
    await this.#events.start(() => findEvents(this.uuid, below), notes);
    // The read device may be the only one to show which leg has failed.
    if (this.#disk?.awaitsVerdict === true) await this.#init.checkHotWrites?.()?.catch(() => {});
    // A leg may have failed before the first check. A disk log has counted events since its RESUME, but the
    // previous daemon may have ended between a failure and the next table.
    const isLeftOver =
      this.#disk?.needsTable === 'lost-writes' || (recorded !== null && isCopying(recorded) && this.isInSync);
    if (!this.isLive) return;
    const isSuspect = this.memory !== null || isLeftOver || isAmbiguous || this.#events.hasFailed;
    // Without failover the letters are never read.
    this.#areLettersDue &&= this.failover === null ? this.#disk?.needsTable === 'lost-writes' : isSuspect;
    if (isSuspect) this.failed();
  }

  gone(): void {
    this.failover?.gone(this);
  }

  close(): void {
    this.#resolveRecord(false);
    this.#held.drop();
    this.#events.close();
  }
}

const hasOneComplete = (legs: RecordedLegs | null): boolean => legs?.devices.filter(isComplete).length === 1;
