import { isLvmUuid } from '@dmlog/device-mapper/internal';
import { missingLegs, withFirstAlone, withForgettable, withStaleKept } from '@dmlog/legs/internal';
import {
  CoreLog,
  type DirtyLog,
  DiskLog,
  type Effects,
  type RecordedLegs,
  ReplyKind,
  type SyncMode,
} from '@dmlog/log';
import { type ImageDoubt, type ImageSubject, isComplete } from '@dmlog/log/internal';
import { type FrameView, RequestType } from '@dmlog/protocol';
import { type WriteCounters, writeCountersOf } from '../devices/earlier-writes.js';
import type { MapperDevice } from '../devices/mapper-control.js';
import type { LabelledLegs, Legs } from '../devices/opened-store.js';
import type { LateAnswers, Served } from '../requests/served.js';
import { hasLeftEqual, keptSources } from './equal-legs.js';
import { FailedLegs } from './failed-legs.js';
import { HeldFailures, hasOneComplete } from './held-failures.js';
import { LeavingLeg } from './leaving-leg.js';
import type { LegFailover } from './leg-failover.js';
import { LegStatusWatch } from './leg-status-watch.js';
import { LetterReader } from './letter-reader.js';
import type { LogStandby } from './log-standby.js';
import type { MemoryLegs } from './memory-legs.js';
import { SurvivorCheck, type SurvivorProbe } from './survivor-check.js';
import { SyncCount } from './sync-count.js';
import { TableFacts } from './table-facts.js';
import type { WatchedMirror } from './watched-mirror.js';

const UNLOGGED_WRITES: ImageDoubt = {
  reason: 'the previous table was refused, and took writes all the same because it lacks handle_errors',
  copies: true,
};

export interface ServedLegsInit extends LateAnswers {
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
  /** See `SyncCountInit`. */
  readonly hasNextTable: () => boolean;
  /** The places in the table of legs that have failed a copy of the daemon. */
  readonly failedCopies: () => readonly number[];
  /** See `DeviceIoInit`. */
  readonly checkHotWrites?: () => Promise<void> | undefined;
  readonly writeCounters?: Legs['writeCounters'] | undefined;
  /** The legs are block devices of this machine. */
  readonly hasDisks?: boolean;
  readonly failover: LegFailover | null;
  readonly survivorProbe?: SurvivorProbe | undefined;
  /** See `LeavingLegInit`. */
  readonly commandEnded?: (() => Promise<void>) | undefined;
  /** Null for a log in memory. */
  readonly legs?: Pick<Legs, 'mirror'> | null;
  /** Has the daemon rebuild the other legs from the legs at these places. False: the kernel copies. */
  readonly rebuildFrom?: (sources: readonly number[]) => boolean;
  /** Runs a step of the log, and performs its effects. */
  readonly step: <Result>(change: (effects: Effects) => Result) => Result;
}

/** One table's legs and their record. Passes the kernel's requests and the log's failures to the parts that watch them. */
export class ServedLegs implements WatchedMirror {
  readonly uuid: string;
  readonly memory: MemoryLegs | null;
  readonly facts: TableFacts;
  readonly failures: FailedLegs;
  readonly syncCount: SyncCount;
  /** Null: the legs are not checked when the table ends. */
  readonly survivors: SurvivorCheck | null;
  /** Null for a bare mirror. */
  readonly leaving: LeavingLeg | null;
  /** Null: the legs are left to the operator, or to LVM. */
  failover: LegFailover | null;
  /** The kernel acknowledges a write that a leg failed, without waiting for a reload. True while that is unknown. */
  acknowledgesFailed = true;
  readonly #init: ServedLegsInit;
  readonly #core: CoreLog | null;
  readonly #disk: DiskLog | null;
  readonly #held: HeldFailures;
  readonly #letters: LegStatusWatch;
  /** The sync mode with which a core log began. Null: it began before this process. */
  #start: SyncMode | null = null;
  /** The table was resumed under an earlier daemon. */
  readonly #isFoundAgain: boolean;
  #learning: Promise<void> | null = null;
  #hasLearnt = false;
  #isLvms = false;
  /** Without failover: the letters show a failed leg, or an event before any failed FLUSH may. */
  #hasLostLeg = false;
  #reader: LetterReader | null = null;
  /** Called when the write of the legs' record has ended. */
  readonly #onRecorded: ((isRecorded: boolean) => void)[] = [];

  constructor(init: ServedLegsInit) {
    const { log, labelled, checkHotWrites } = init;
    const disk = log instanceof DiskLog ? log : null;
    this.uuid = init.uuid;
    this.#init = init;
    this.failover = init.failover;
    this.#core = log instanceof CoreLog ? log : null;
    this.facts = new TableFacts(this.#core);
    this.#disk = disk;
    this.memory = disk === null ? init.memory : null;
    this.#held = new HeldFailures(init.reply);
    this.survivors = this.#openSurvivors();
    this.leaving = this.#openLeaving();
    if (this.#hasUnseenLetters) disk?.ignoreClears();
    const wasFoundStopped = this.isManaged && disk?.needsTable === 'lost-writes';
    this.failures = new FailedLegs({ mirror: this, disk, held: this.#held, wasFoundStopped, ...init });
    const isFoundAgain = log.state === 'live' || log.state === 'suspended';
    this.#isFoundAgain = isFoundAgain;
    this.#letters = new LegStatusWatch({
      mirror: this,
      disk,
      keepsLetters: this.hasDirectReads || labelled !== undefined,
      isInherited: isFoundAgain && (disk !== null || this.hasDirectReads || this.facts.quietEvents !== null),
      hasFailover: () => this.failover !== null,
      checkHotWrites,
    });
    const wasFull = isFoundAgain && this.isInSync && !this.#hasUnseenLetters;
    this.syncCount = new SyncCount({
      letters: this.#letters,
      isInherited: isFoundAgain,
      wasFull,
      policy: () => this.#countPolicy,
      ...init,
      writeCounters: init.writeCounters ?? (this.memory === null ? undefined : () => this.#legCounters()),
    });
  }

  /** A core log has no device from which sysfs would lead to the legs. */
  #legCounters(): Promise<WriteCounters> {
    const { devices = [], inTable = 0 } = this.recorded ?? {};
    const numbers = devices.slice(0, inTable).flatMap(({ deviceNumber }) => deviceNumber ?? []);
    return writeCountersOf(numbers);
  }

  #openSurvivors(): SurvivorCheck | null {
    const { uuid, labelled, survivorProbe: probe, checkHotWrites, reply, whenServed } = this.#init;
    if ((this.#disk ?? this.memory) === null || probe === undefined) return null;
    return new SurvivorCheck({
      uuid,
      disk: this.#disk,
      legs: () => this.recordWithLeaving,
      probe,
      record: (legs) => this.record(legs),
      isLabelled: labelled !== undefined,
      hasLogDevice: () => this.logDevice !== null,
      checkHotWrites: () => checkHotWrites?.(),
      failedLegs: () => this.failures.unsound,
      recordUnflushed: (deviceNumber) => this.failures.addUnflushed([deviceNumber]),
      mayLackLetters: () => this.syncCount.mayHaveErasedLetters,
      // Without `handle_errors` the kernel may have written the failed leg alone.
      isChecked: () =>
        (labelled !== undefined || (this.failover !== null && !this.acknowledgesFailed)) &&
        !this.facts.hasWrongFirst,
      flushesEnded: () => this.failures.flushesEnded,
      reply,
      whenServed,
    });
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

  /** The letters of a table that was in use without this log may show a failure that no event will repeat. */
  get #hasUnseenLetters(): boolean {
    return this.isManaged && this.#disk?.hasLostState === true;
  }

  /** The daemon keeps the record of legs true, and checks them when the table ends. */
  get isManaged(): boolean {
    return this.labelled !== undefined || (this.failover !== null && this.#init.hasDisks === true);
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
    return (this.syncCount.fullCounts > 0 || !this.#isWatched) && this.isInSync;
  }

  get hasRecounted(): boolean {
    return this.syncCount.isRepeated;
  }

  hasNotSynced(): void {
    this.syncCount.wasNotFull();
  }

  get recorded(): RecordedLegs | null {
    // The record does not describe the legs of a refused table.
    if (this.#disk?.needsTable === 'first-leg') return null;
    return this.#init.memory?.legs ?? this.#disk?.legs ?? null;
  }

  /**
   * Whether these devices of the live table lack a leg of this one. Then it was replaced while no daemon ran, and a
   * flush of them does not cover its writes (rule: legs before clears).
   */
  lacksLeg(deviceNumbers: readonly string[] | undefined): boolean {
    const { devices = [], inTable = 0 } = (this.isManaged && this.recorded) || {};
    return devices
      .slice(0, inTable)
      .some(({ deviceNumber }) => deviceNumber !== null && deviceNumbers?.includes(deviceNumber) === false);
  }

  get previousLegs(): RecordedLegs | null {
    const previous = this.#init.previous();
    return previous?.recordedLegs ?? previous?.inheritedLegs ?? null;
  }

  /** A bare mirror with a disk log, whose legs are left to the operator. */
  get #isOperators(): boolean {
    return this.#disk !== null && this.labelled === undefined && this.failover === null && !this.#isLvms;
  }

  /**
   * `major:minor` of the legs of such a mirror that have all acknowledged data, unless a letter says otherwise. None
   * before it has been in sync: the kernel writes the first leg alone in regions that it has yet to copy.
   */
  get soundLegs(): string[] {
    const { devices = [], inTable = 0 } = this.recorded ?? {};
    const wasInSync = this.isInSync || this.syncCount.fullCounts > 0;
    if (!this.#isOperators || !this.isLive || !wasInSync || this.acknowledgesFailed) return [];
    const numbers = devices.slice(0, inTable).flatMap((leg) => (isComplete(leg) && leg.deviceNumber) || []);
    return numbers.filter((number) => !this.failures.unsound.includes(number));
  }

  /**
   * During the first RESUME of such a mirror: this table has another first leg than the previous one. A start in the
   * declared order would copy over what its resync has on that leg alone.
   */
  hasOtherFirst({ devices }: ImageSubject): boolean {
    const [before] = (this.#isOperators && this.previousLegs?.devices) || [];
    return before !== undefined && devices !== undefined && before.deviceNumber !== devices[0]?.deviceNumber;
  }

  /** See `EndCheck.defers`. */
  defersSuspend(seq: number, port: number): boolean {
    return this.isLive && this.survivors?.defers(seq, port) === true;
  }

  /** The record, in which a leg that a command is about to remove still counts as complete. */
  get recordWithLeaving(): RecordedLegs | null {
    const { recorded } = this;
    return recorded && (this.leaving?.restoredIn(recorded) ?? recorded);
  }

  get hasWaitingTable(): boolean {
    return this.#init.hasWaitingTable();
  }

  /** The kernel's events or the daemon's own I/O indicate a failed leg. */
  get mayHaveFailedLeg(): boolean {
    return this.#letters.showsFailure || this.facts.hasLostWrites || this.failures.all.length > 0;
  }

  get hasDroppedLog(): boolean {
    return this.#init.standby?.isDropped === true;
  }

  /** See `WatchedMirror.inherit`. */
  inherit(subject: ImageSubject, start: SyncMode): readonly number[] {
    const { log, previous: findPrevious, rebuildFrom } = this.#init;
    const previous = findPrevious();
    if (previous === null || start === 'nosync' || log.summary().needsTable != null) return [];
    const hasLostLog = previous.device !== null && previous.failedLog !== undefined;
    const sources = keptSources(previous, log.parameters, subject);
    if (sources.length > 0 && sources.length !== subject.devices?.length)
      return subject.hidesFailures !== true && rebuildFrom?.(sources) === true ? sources : [];
    const areEqual = sources.length > 0 || (hasLostLog && hasLeftEqual(previous, log.parameters, subject));
    if (areEqual && start === 'default') this.#core?.setAllInSync();
    return [];
  }

  /**
   * Leaves the legs of a disk log's mirror alone if it belongs to LVM (rule: LVM's legs are LVM's). A leg that
   * an older daemon has dropped from a live table is still taken back.
   */
  recordOwner({ uuid }: MapperDevice): void {
    const { recorded } = this;
    const lacksLeg = this.isLive && recorded !== null && missingLegs(recorded).length > 0;
    this.#isLvms = isLvmUuid(uuid);
    if (this.#isLvms && !lacksLeg) this.failover = null;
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

  /** Has the next table forget this missing leg. False: it is not missing, or no log device can record that. */
  async forget(identity: string): Promise<boolean> {
    const { recorded, logDevice } = this;
    const isMissing = recorded !== null && missingLegs(recorded).some((leg) => leg.identity === identity);
    const next = isMissing && logDevice !== null ? withForgettable(recorded, identity) : null;
    return next !== null && this.record(next);
  }

  record(planned: RecordedLegs): Promise<boolean> {
    const disk = this.#disk;
    const legs = disk === null ? planned : withStaleKept(planned, this.recorded);
    if (!this.isLive || legs === null) return Promise.resolve(false);
    if (!hasOneComplete(this.recorded)) this.#held.forgetRecord();
    if (disk === null || this.hasDroppedLog) return this.#init.memory?.record(legs) ?? Promise.resolve(false);
    return new Promise((resolve) => {
      this.#onRecorded.push(resolve);
      if (!this.#init.step((effects) => disk.recordLegs(legs, effects))) this.#resolveRecord(false);
    });
  }

  /** Judges a disk log's table at its first RESUME, and stops a mirror that must not begin. Never rejects. */
  async judge(isRead: boolean, check: () => Promise<ImageSubject | null>): Promise<ImageSubject | null> {
    const { failover } = this;
    const { standby, previous } = this.#init;
    const subject = (standby === null ? null : await standby.judge(isRead)) ?? (await check());
    if (subject === null || this.#disk === null) return subject;
    // The record decides whether a lone labelled leg starts, also without failover.
    if (failover === null) return this.labelled === undefined ? subject : { ...subject, recordsResync: true };
    const doubt = await failover.starts.judge(this, this.#disk, subject, {
      isRead,
      isReload: previous() !== null,
      followsFailure: hasLostLeg(previous()),
    });
    const isUnlogged =
      doubt === null && this.labelled === undefined && previous()?.hasUnloggedWrites === true;
    return { ...subject, doubt: isUnlogged ? UNLOGGED_WRITES : doubt, recordsResync: true };
  }

  /** A write to the log device has ended. */
  written(): void {
    const disk = this.#disk;
    // The log of a held table never writes again.
    if (this.facts.isHeld) return this.#resolveRecord(false);
    if (this.#onRecorded.length === 0 || disk?.hasRecordedLegs !== true) return;
    if (!this.hasDroppedLog) return this.#resolveRecord(true);
    void this.record(disk.legs as RecordedLegs).then((isRecorded) => this.#resolveRecord(isRecorded));
  }

  #resolveRecord(isRecorded: boolean): void {
    for (const resolve of this.#onRecorded.splice(0)) resolve(isRecorded);
  }

  lettersRead(hasDead = false): void {
    // After a failed fsync the kernel writes on, to the first leg alone. A disk log detects that by itself.
    if (this.#letters.hasFailedEvent && this.acknowledgesFailed && this.#disk === null)
      this.facts.recordLostWrites();
    this.#letters.read(hasDead);
  }

  /** A region could not be written, or copied, to all legs. True if the failover handles the failure. */
  failed(): boolean {
    const { failover } = this;
    if (failover === null || this.recorded === null) {
      if (this.#disk === null) this.lettersRead();
      else if (this.#isPlain && this.#isWatched && this.isLive) this.#readLetters(this.#disk);
      return false;
    }
    if (this.recorded.inTable > 1) this.#letters.expect();
    this.failures.awaitVerdict();
    failover.suspect(this);
    return true;
  }

  /** Neither the failover, nor labels, nor direct reads look after the legs. */
  get #isPlain(): boolean {
    return this.failover === null && this.labelled === undefined && !this.hasDirectReads;
  }

  #readLetters({ hasFailedFlush }: DiskLog): void {
    this.#hasLostLeg ||= !hasFailedFlush;
    this.#reader ??= new LetterReader(this.#init.legs ?? {}, (hasFailedLeg) => {
      this.#hasLostLeg = hasFailedLeg;
      this.lettersRead(hasFailedLeg);
    });
    this.#reader.read();
  }

  /**
   * Polls the events of a core log whose legs are left to the operator or to LVM. Nothing else would poll
   * them.
   */
  watchEvents(mirror: string): void {
    if (this.#disk === null && this.recorded === null && this.isLive) this.#letters.startByName(mirror);
  }

  /** A region was copied to all legs. */
  copied(): void {
    this.#held.forgetRecord();
    if (this.memory !== null && this.isInSync) this.failover?.starts.synced(this);
  }

  /**
   * Whether sync counts and answers are guarded, so that the kernel remembers each failure. Otherwise it would write
   * one leg alone, and its status would not name the failed leg.
   */
  get #isWatched(): boolean {
    return this.failover !== null || (this.#disk !== null && !this.#isLvms);
  }

  /** The log has served a request; its answer may have to wait. */
  served(view: FrameView, port: number, effects: Effects): void {
    if (this.#isWatched) this.facts.guard(view.type, effects);
    if (view.type === RequestType.IN_SYNC) return this.#answerForLoneLeg(effects);
    if (view.type === RequestType.GET_SYNC_COUNT) return this.syncCount.answer(view.seq, port, effects);
    if (view.type === RequestType.STATUS_INFO) return this.syncCount.wasForStatus();
    if (view.type === RequestType.PRESUSPEND || view.type === RequestType.RESUME)
      this.syncCount.isSuspending = view.type === RequestType.PRESUSPEND;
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
   * Calls all regions of a lone leg in sync, so that the stand-in fails the table's first write. It fails no flush,
   * and while it has no error the kernel acknowledges an fsync that the real leg has failed.
   */
  #answerForLoneLeg(effects: Effects): void {
    if (effects.first !== 0 || effects.reply !== ReplyKind.VALUE || this.facts.hasWrongFirst) return;
    const isLone =
      this.labelled?.afterFailedFlush === 'fails' || (this.#isWatched && this.recorded?.inTable === 1);
    if (isLone) effects.value(1);
  }

  /** See `SyncCountInit.policy`. */
  get #countPolicy(): 'as-is' | 'short' | 'checked' {
    if (!this.#isWatched || this.#hasOnlyLostLog) return 'as-is';
    // A full count would erase the letter of the stand-in. The kernel would then acknowledge a write or fsync that
    // its only leg has just failed.
    if (this.recorded?.inTable === 1 || this.#hasUnseenLetters) return 'short';
    // After a restart, a lone leg that has failed has taken the record with it.
    return this.labelled !== undefined && this.recorded === null ? 'short' : 'checked';
  }

  /**
   * A failed FLUSH raises the same event as a leg. From then on the worker of a table in sync asks for no count, so
   * `dmsetup status` need not wait for the letters.
   */
  get #hasOnlyLostLog(): boolean {
    return (
      this.#isPlain &&
      this.#disk?.hasFailedFlush === true &&
      this.syncCount.fullCounts > 0 &&
      !this.#hasLostLeg
    );
  }

  /** Whether a failure could change the record. */
  get #mayLoseLeg(): boolean {
    const { recorded } = this;
    return recorded === null ? this.memory !== null && !this.#hasLearnt : this.#held.mayChange(recorded);
  }

  #resumes(seq: number, port: number, effects: Effects): void {
    if (this.memory === null) return;
    const { log, reply, whenServed } = this.#init;
    // The previous daemon may have died between its verdict and the removal of the mirror.
    if (this.#start === null && this.facts.hasWrongFirst) this.#learning = null;
    // After a reconnect the table was in use already, so its `sync` is ignored.
    if (!this.#isFoundAgain || this.facts.hasWrongFirst)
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
    this.#learning ??= this.failover?.starts.learn(this, this.#start) ?? Promise.resolve();
    return this.#learning;
  }

  /** The kernel has resumed a table with this log, or this process has restored the log. */
  resumed(findAcknowledges: () => Promise<boolean> | undefined): void {
    if (!this.#isWatched || !this.isLive) return;
    this.leaving?.restoreAfterCommand();
    this.failover?.resumed(this);
    this.#letters.start(this.#findBelow());
    void findAcknowledges()?.then((found) => {
      this.acknowledgesFailed = found;
    });
  }

  /** A device that the mirror holds, once its legs are known. Null: it has no leg to lose. */
  async #findBelow(): Promise<string | null> {
    await this.learn();
    this.#hasLearnt = true;
    const { devices = [], inTable = 0 } = this.recorded ?? {};
    const below = inTable < 2 ? null : (this.#init.logDevice ?? devices[0]?.deviceNumber ?? null);
    if (below === null) this.#held.answer();
    return below;
  }

  gone(): void {
    this.failover?.gone(this);
  }

  close(): void {
    this.#resolveRecord(false);
    this.#held.drop();
    this.#letters.close();
  }
}

/** A leg has failed under this table. The counter ends with its daemon, but no table begins with a stale first leg. */
const hasLostLeg = (table: Served | null): boolean =>
  table !== null &&
  (table.log.summary().needsTable === 'lost-writes' ||
    table.counters.legFailures > 0 ||
    table.recordedLegs?.devices[0]?.staleSince != null);
