import {
  CoreLog,
  type DirtyLog,
  DiskLog,
  Effects,
  type LogName,
  type LogParameters,
  type RecordedLeg,
  type RecordedLegs,
} from '@dmlog/log';
import type { SavedLegs } from '@dmlog/log/internal';
import { type FrameView, RequestType } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import type { MapperDevice } from '../devices/mapper-control.js';
import { isSyncEventDue, takeLegFailure } from '../devices/mirror-events.js';
import type { ImageStore, Legs } from '../devices/opened-store.js';
import { LocalWrites } from '../hot-extents/local-writes.js';
import { DelayedEventCheck } from '../leg-health/delayed-event-check.js';
import type { LegFailover } from '../local-failover/leg-failover.js';
import { LogStandby } from '../local-failover/log-standby.js';
import type { MemoryLegs } from '../local-failover/memory-legs.js';
import { ServedLegs } from '../local-failover/served-legs.js';
import type { SurvivorProbe } from '../local-failover/survivor-check.js';
import { LocalReads } from '../read-path/local-reads.js';
import type { LateValues } from '../requests/late-values.js';
import { type LateReply, newServedCounters, type Served } from '../requests/served.js';
import type { Copier, CopierParts } from '../resync/copier.js';
import { LocalResync } from '../resync/local-resync.js';
import { DeviceIo, type ImageRead, type IoTable } from './device-io.js';
import { isTableGone } from './gone-table.js';
import { ImageStart } from './image-start.js';
import { InterruptedFlush } from './interrupted-flush.js';
import { LabelledStart } from './labelled-start.js';
import { NameLookup } from './name-lookup.js';
import { RequestGuards } from './request-guards.js';
import type { SavedMarks } from './saved-marks.js';

/** Keeps a log's state for the next daemon. */
export interface KeptLog {
  /** Removes the state, because the log is gone. */
  discard(): void;
}

interface ServedLogInit {
  name: LogName;
  log: DirtyLog;
  store?: ImageStore;
  legs?: Legs;
  kept?: KeptLog | null;
  reply: LateReply;
  replyCount: LateValues;
  /** What the daemon needs to copy regions itself. Absent: the kernel copies. */
  copies?: CopierParts;
  /** Asks for the repetition of a request that was left unanswered. */
  again?: (seq: number, port: number) => void;
  logger: Logger;
  /** Looks the mirror's name up. Called at each RESUME. */
  findName?: () => Promise<string | null>;
  /** Called if the mirror needs another table: at each RESUME, and when a restored log becomes ready. */
  onTableNeeded?: (served: ServedLog) => void;
  /** Reloads the table when a leg dies. Null: that is left to the operator. */
  failover?: LegFailover | null;
  /** Absent: the legs are not checked when a table ends. */
  survivorProbe?: SurvivorProbe | undefined;
  /** See `LeavingLegInit`. */
  commandEnded?: () => Promise<void>;
  /** Records stale legs while no log device does. */
  memoryLegs?: MemoryLegs | null;
  savedMarks?: SavedMarks;
  /** The logs of all tables with this uuid. */
  tables?: () => readonly Served[];
  /** See `DeviceIoInit`. */
  checkHotWrites?: () => Promise<void>;
}

/**
 * One log with its devices. Performs the log's effects and reports their results to it. The log makes all
 * decisions.
 */
export class ServedLog implements Served, IoTable {
  readonly name: LogName;
  readonly log: DirtyLog;
  hasReconnected = false;
  /** The tables that were suspended already when this one was. Only labels prove that they are of one mirror. */
  #replaced: readonly LogName[] = [];
  readonly counters = newServedCounters();
  readonly store: ImageStore | null;
  readonly legs: Legs | null;
  readonly copier: Copier | undefined;
  readonly reads: LocalReads | undefined;
  readonly repairable: LocalReads;
  readonly hot: LocalWrites | undefined;
  readonly #start: LabelledStart | null;
  readonly #guards: RequestGuards;
  readonly mirrorLegs: ServedLegs;
  readonly #imageStart: ImageStart | null;
  readonly #disk: DiskLog | null;
  readonly #io: DeviceIo;
  readonly #kept: KeptLog | null;
  readonly #reply: LateReply;
  readonly #logger: Logger;
  readonly #lookup: NameLookup;
  /** The effects of steps outside of requests. A request brings its own. */
  readonly #effects = new Effects();
  readonly #onTableNeeded: (served: ServedLog) => void;
  readonly #memory: MemoryLegs | null;
  readonly #savedMarks: SavedMarks | undefined;
  readonly #standby: LogStandby | null;
  readonly #events: DelayedEventCheck | null;
  readonly #resync: LocalResync | null;
  readonly #otherTables: () => readonly Served[];
  #closed = false;

  constructor(init: ServedLogInit) {
    this.name = init.name;
    this.log = init.log;
    this.#disk = init.log instanceof DiskLog ? init.log : null;
    this.store = init.store ?? null;
    this.legs = init.legs ?? null;
    this.#kept = init.kept ?? null;
    this.#reply = init.reply;
    this.#logger = init.logger;
    this.#lookup = new NameLookup(init.name.uuid, init.findName ?? (async () => null), init.logger);
    this.#onTableNeeded = init.onTableNeeded ?? (() => {});
    this.#memory = init.memoryLegs ?? null;
    this.#savedMarks = this.store?.labelled && init.savedMarks;
    this.#otherTables = () => init.tables?.().filter((served) => served !== this) ?? [];
    this.#standby = this.#openStandby(init);
    // Spreads come last: V8 builds an object that begins with one much more slowly, and CTR waits for this.
    const serving = {
      isServed: () => !this.#closed && !this.#io.isPaused,
      whenServed: (run: () => void) => this.#io.whenServing(() => this.#closed || run()),
      step: <Result>(change: (effects: Effects) => Result) => this.#step(change),
      reply: init.reply,
      uuid: init.name.uuid,
    };
    this.mirrorLegs = new ServedLegs({
      log: init.log,
      logDevice: this.device,
      labelled: this.store?.labelled,
      memory: this.#memory,
      standby: this.#standby,
      previous: () => this.#previous(),
      hasWaitingTable: () => this.#otherTables().some(({ log }) => log.state === 'constructed'),
      hasNextTable: () => this.#otherTables().some(({ log }) => log.state !== 'suspended'),
      legs: this.legs,
      rebuildFrom: (sources) => this.#resync?.rebuildFrom(sources) === true,
      failedCopies: () => this.copier?.failedLegs ?? [],
      checkHotWrites: () => this.hot && init.checkHotWrites?.(),
      writeCounters: this.legs?.writeCounters?.bind(this.legs),
      hasDisks: this.legs?.mayWrite !== undefined,
      failover: init.failover ?? null,
      survivorProbe: init.survivorProbe,
      commandEnded: init.commandEnded,
      replyCount: init.replyCount,
      ...serving,
    });
    this.#resync =
      init.copies === undefined
        ? null
        : LocalResync.of(init.log, {
            mirror: this.mirrorLegs,
            legs: this.legs,
            otherTables: this.#otherTables,
            probe: init.survivorProbe,
            onFailed: () => this.#copyFailed(),
            onTableNeeded: () => this.#onTableNeeded(this),
            logger: init.logger,
            ...serving,
            ...init.copies,
          });
    this.copier = this.#resync?.copier;
    this.#start = LabelledStart.of(this, this.mirrorLegs, init.logger);
    this.#guards = new RequestGuards({
      log: init.log,
      mirror: this.mirrorLegs,
      store: this.store,
      legs: this.legs,
      memory: this.#memory,
      copies: init.copies,
      probe: init.survivorProbe,
      otherTables: this.#otherTables,
      write: () => {
        this.#writeRecordAgain();
        return this.#io.isWriting;
      },
      isWriting: () => this.#io.isWriting,
      earlierWrites: (legs) => this.#io.earlierWrites(legs),
      onHiddenFailure: () => {
        this.distrust(0, 0);
        this.#copyFailed();
      },
      replyCount: init.replyCount,
      logger: init.logger,
      ...serving,
    });
    this.repairable = new LocalReads(init.log, this.mirrorLegs, this.counters, this.copier);
    this.reads = this.parameters.directReads && this.repairable;
    this.hot =
      this.parameters.directWrites &&
      new LocalWrites({
        log: init.log,
        mirror: this.mirrorLegs,
        counters: this.counters,
        onTableNeeded: () => this.#onTableNeeded(this),
        ...serving,
      });
    this.#io = new DeviceIo({
      uuid: init.name.uuid,
      device: this.device,
      table: () => this,
      knowsOfLoss: () => this.#disk?.needsTable === 'lost-writes',
      cannotWrite:
        'log device cannot be written: the kernel is told so at every FLUSH and holds or fails writes to this mirror; repair the device, then reload the table: dmlogctl refresh',
      afterLoss: () =>
        `Regions written since stay dirty until another table has copied them, whatever the next flush says. Repair the leg, then reload the table: dmlogctl refresh ${this.dmName ?? this.uuid}`,
      onFailedFlush: (failure) => this.mirrorLegs.failures.flushFailed(failure),
      onLoss: (logLoss) =>
        this.#failover === null ? logLoss() : this.#failover.suspect(this.mirrorLegs, logLoss),
      checkHotWrites: this.hot && init.checkHotWrites,
      interrupted: this.#disk && interruptedFlushOf(this.#disk, init.name.uuid),
      standby: this.#standby,
      waitsForDevice: this.parameters.needsLog === true,
      logger: init.logger,
    });
    this.#events = this.#disk === null ? null : this.#watch(this.#disk);
    this.#imageStart = this.#disk === null ? null : this.#openImageStart(this.#disk, init);
  }

  get parameters(): LogParameters {
    return this.log.parameters;
  }

  get #failover(): LegFailover | null {
    return this.mirrorLegs.failover;
  }

  get imageKeeper(): object {
    return this;
  }

  get device(): string | null {
    return this.store?.deviceNumber ?? null;
  }

  get logCopies(): Served['logCopies'] {
    return this.store?.devices?.statuses;
  }

  /** A read counts, because a write may follow it. */
  get writing(): boolean {
    return (
      this.#io.isWriting ||
      this.#io.isReading ||
      this.#memory?.isWriting === true ||
      this.copier?.isBusy === true ||
      this.#resync?.catchUp?.isBusy === true ||
      this.#guards.held?.isCopying === true
    );
  }

  get flushing(): boolean {
    return this.#io.isFlushing || this.mirrorLegs.failures.isFlushUnrecorded;
  }

  reconnects(): void {
    this.hasReconnected = true;
  }

  get awaitsReconnect(): boolean {
    return this.#guards.reconnect?.awaitsReconnect === true;
  }

  get checksResume(): boolean {
    return this.#guards.reconnect?.checksResume === true;
  }

  get owes(): boolean {
    return this.#imageStart?.owes === true;
  }

  /** Other log types see every request. */
  get isAllInSync(): boolean {
    return (this.log.constructor === CoreLog || this.log.constructor === DiskLog) && this.mirrorLegs.isInSync;
  }

  get uuid(): string {
    return this.name.uuid;
  }

  /** Whether a reload would help at once. A leg that has failed must be repaired first, and so must a witness. */
  get wantsReload(): boolean {
    return (
      this.log.state === 'live' &&
      this.#guards.retry?.isWaiting !== true &&
      this.#guards.failedFlushes?.isWaiting !== true &&
      (this.log.summary().needsTable === 'reconnected' ||
        this.#resync?.needsTable === true ||
        this.#guards.retry?.needsTable === true ||
        this.hot?.needsTable === true)
    );
  }

  /** This table may have met a failure that only the lost state knew (rule: no resync after a failure). */
  get #awaitsReload(): boolean {
    const { log } = this;
    const hasDevices = this.#guards.drain !== null || this.#guards.reconnect !== null;
    return hasDevices && log instanceof CoreLog && log.hasLostState && log.state === 'live';
  }

  get hasWaitingTable(): boolean {
    return this.mirrorLegs.hasWaitingTable;
  }

  get recordedLegs(): RecordedLegs | null {
    return this.mirrorLegs.recorded;
  }

  get inheritedLegs(): RecordedLegs | null {
    const { facts } = this.mirrorLegs;
    return facts.hasWrongFirst ? facts.inherited : (this.#memory?.restoredLegs ?? null);
  }

  get hasHeldWrites(): boolean {
    const { facts, acknowledgesFailed, labelled } = this.mirrorLegs;
    return (
      facts.hasWrongFirst &&
      !acknowledgesFailed &&
      labelled === undefined &&
      this.#disk?.hasLostState === false
    );
  }

  get hasUnloggedWrites(): boolean {
    return this.mirrorLegs.facts.hasRefusedWrite && this.legs?.hidesFailures?.() === true;
  }

  get endCheck(): 'sure' | 'unsure' | null {
    return this.mirrorLegs.survivors?.outcome ?? null;
  }

  claimCaughtUpLegs(next: object): readonly string[] {
    return this.#resync?.catchUp?.claimLegs(next) ?? [];
  }

  get hasLostWrites(): boolean {
    return this.mirrorLegs.facts.hasLostWrites;
  }

  watchEvents(mirror: string): void {
    this.mirrorLegs.watchEvents(mirror);
  }

  legFailed(): boolean {
    return this.mirrorLegs.failed();
  }

  get dmName(): string | null {
    return this.#lookup.name ?? this.#memory?.mirror ?? null;
  }

  get awaitsLogDevice(): boolean {
    return this.#io.awaitsDevice;
  }

  get awaitsRepair(): boolean {
    return this.#guards.awaitsRepair || (this.#start !== null && this.#io.awaitsDevice);
  }

  get failedLog(): SavedLegs['failedLog'] {
    return this.#memory?.saved?.failedLog;
  }

  request(view: FrameView, port: number, effects: Effects): void {
    this.counters.requests++;
    if (this.#resync?.gate?.takes(view, port, effects) === true) return;
    if (this.#guards.takes(view, port, effects)) return;
    if (this.#imageStart?.defers(view, port) === true) return effects.later();
    if (this.#resync?.catchUp?.defers(view, port) === true) return effects.later();
    this.#guards.drain?.observe(view);
    if (this.copier?.isActive === true && this.copier.takes(view, port, effects)) return;
    if (view.type === RequestType.RESUME) {
      if (this.#resync?.resumes(view.seq, port, effects) === 'later') return;
      this.#resumes();
    } else if (view.type === RequestType.GET_SYNC_COUNT) this.#events?.checkSoon();
    else if (view.type === RequestType.PRESUSPEND && this.#start !== null)
      this.#replaced = this.#otherTables().flatMap(({ log, name }) =>
        log.state === 'suspended' ? name : [],
      );
    else if (view.type === RequestType.POSTSUSPEND && this.mirrorLegs.defersSuspend(view.seq, port))
      return effects.later();
    else if (view.type === RequestType.SET_REGION_SYNC && this.#guards.lastCopy?.defers(view, port, effects))
      return;
    else if (view.type === RequestType.GET_RESYNC_WORK && this.#awaitsReload) return effects.pair(0, 0);
    this.log.request(view, port, effects);
    this.#imageStart?.served(view, port, effects);
    this.mirrorLegs.served(view, port, effects);
    this.#guards.served(view, port, effects);
    this.#perform(effects);
  }

  tick(nowMs: number): void {
    this.#step((effects) => this.log.tick(nowMs, effects));
  }

  /** See {@link DiskLog.distrust}. False: there is no image, and the next table copies everything. */
  distrust(from: number, to: number): boolean {
    this.mirrorLegs.survivors?.giveUp();
    this.#disk?.distrust(from, to);
    return this.#disk !== null;
  }

  get soundLegs(): readonly string[] {
    return this.mirrorLegs.soundLegs;
  }

  async findSources(): Promise<readonly RecordedLeg[]> {
    return this.store?.labelled?.findSources() ?? [];
  }

  async outdate(identity: string): Promise<boolean> {
    return this.mirrorLegs.leaving?.outdate(identity) ?? false;
  }

  forgetLeg(identity: string): Promise<boolean> {
    return this.mirrorLegs.forget(identity);
  }

  pause(): void {
    this.#io.pause();
  }

  resume(): void {
    this.#io.resume();
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#events?.close();
    this.copier?.close();
    this.mirrorLegs.close();
    this.#io.close();
    this.store?.close();
    this.legs?.close();
  }

  discard(): void {
    this.mirrorLegs.gone();
    this.close();
    this.#kept?.discard();
  }

  restoreImage(holder?: MapperDevice): Promise<void> {
    const disk = this.#disk;
    this.#lookup.lookUp();
    this.#resync?.restored();
    if (!disk?.needsImage) {
      this.#start?.restored();
      this.#inspectTable();
      return Promise.resolve();
    }
    this.#standby?.restored();
    const cannotRead =
      'log device cannot be read: all of the log is written again before the next FLUSH is answered';
    let mirror = holder;
    const read: ImageRead = holder ? { cannotRead } : { cannotRead, onMirror: (found) => (mirror = found) };
    return new Promise((resolve) => {
      this.#io.read(disk.image, read, (errno) => {
        if (holder === undefined) this.#io.missedLetters();
        disk.isAheadOfLeg = this.store?.labelled?.isAheadOfLeg === true;
        this.#step((effects) => disk.imageRestored(errno, effects));
        if (mirror !== undefined) this.mirrorLegs.recordOwner(mirror);
        this.#inspectTable();
        void this.mirrorLegs.failures.findUndropped();
        // A leg may have died just before the process that served this log.
        if (!this.mirrorLegs.isInSync) this.legFailed();
        resolve();
      });
    });
  }

  awaitProofOfTable(onGone: () => void): boolean {
    const failover = this.#failover;
    if (this.#disk !== null || failover === null || this.log.state === 'constructed') return false;
    void isTableGone(this, failover.duringResume.act, () => !this.#closed).then((isGone) =>
      this.#io.whenServing(() => this.#closed || (isGone ? onGone() : this.restoreImage())),
    );
    return true;
  }

  /** See `RecordGuardInit.onFound`. */
  recordFound(): void {
    this.#io.whenServing(() => this.#closed || this.#inspectTable());
  }

  giveUpImage(): boolean {
    this.copier?.stop();
    if (this.copier?.isBusy === true) return false;
    return this.#step((effects) => (this.#disk as DiskLog).giveUpImage(effects));
  }

  /** Runs a step of the log outside of a request, and performs its effects. */
  #step<Result>(change: (effects: Effects) => Result): Result {
    this.#effects.reset();
    const result = change(this.#effects);
    this.#perform(this.#effects);
    return result;
  }

  #openStandby({ findName }: ServedLogInit): LogStandby | null {
    const { uuid, legs } = this;
    if (this.#disk === null || legs === null || this.#memory === null) return null;
    return new LogStandby({
      uuid,
      legs,
      disk: this.#disk,
      memory: this.#memory,
      mayDrop: () => this.#failover !== null,
      findName: async () => (await findName?.().catch(() => null)) ?? this.dmName,
      previous: () => this.#previous(),
      isOpen: () => !this.#closed,
      acknowledgesFailed: () => this.mirrorLegs.acknowledgesFailed,
      onDropped: () => this.legFailed(),
      logger: this.#logger,
    });
  }

  #openImageStart(disk: DiskLog, { again = () => {}, logger }: ServedLogInit): ImageStart {
    return new ImageStart({
      disk,
      device: this.device,
      io: this.#io,
      mirror: this.mirrorLegs,
      hasStateFile: this.#memory !== null,
      labelled: this.#start,
      savedMarks: () => this.#savedMarks?.of(this.uuid, disk.regionCount) ?? [],
      resync: this.#resync,
      previous: () => {
        const previous = this.#previous();
        return previous instanceof ServedLog ? previous.#start : null;
      },
      isOnlyTable: () => this.#otherTables().length === 0,
      step: (change) => this.#step(change),
      again,
      onBegun: () => {
        void this.#savedMarks?.review(this.uuid, disk);
        this.#inspectTable();
      },
      logger,
    });
  }

  #copyFailed(): void {
    this.counters.legFailures++;
    this.legFailed();
  }

  /** The kernel does not repeat a DTR that finds no daemon, so logs of older tables may be left. */
  #previous(): Served | null {
    const others = this.#otherTables();
    const older = others.flatMap((other) => (other instanceof ServedLog ? other.#replaced : []));
    const [only, ...more] = others.filter(({ name }) => !older.includes(name));
    return only?.log.state === 'suspended' && more.length === 0 ? only : null;
  }

  #perform(effects: Effects): void {
    const late = effects.late;
    for (let i = 0; i < late.count; i++) {
      this.counters.lateReplies++;
      const seq = late.seq[i] as number;
      const errno = late.errno[i] as number;
      if (this.#guards.failedFlushes?.defers(seq, errno) !== true)
        this.#reply(seq, late.port[i] as number, errno);
    }
    late.count = 0;
    if (effects.write) this.#write();
    if (effects.flushLegs) this.#flushLegs();
    if (effects.readImage) this.#imageStart?.read();
    if (effects.destroyed) this.discard();
  }

  #resumes(): void {
    this.#start?.resumes();
    this.mirrorLegs.survivors?.resumes();
    this.#lookup.lookUp();
    setImmediate(() => this.#inspectTable());
  }

  #watch(disk: DiskLog): DelayedEventCheck {
    return new DelayedEventCheck({
      legs: this.legs,
      judged: () =>
        disk.state === 'live' && disk.inSyncCount === disk.regionCount && disk.needsTable === null
          ? disk.daemonValues
          : null,
      isBusy: () => this.#io.isPaused || this.#io.isFlushing,
      check: () => this.#step((effects) => disk.checkLegs(effects)),
    });
  }

  #inspectTable(): void {
    const { labelled, devices } = (this.log.state === 'live' ? this.store : null) ?? {};
    if (devices !== undefined)
      devices.onLook = () => {
        if (devices.roll.isDue && !this.#closed && !this.#io.isPaused)
          this.#step((effects) => this.#disk?.writeHeader(effects));
      };
    if (labelled !== undefined) {
      labelled.onFailed = (deviceNumber) => this.mirrorLegs.failures.add(deviceNumber);
      labelled.onWriteDue = () => this.#writeRecordAgain();
    }
    this.#events?.checkSoon();
    this.mirrorLegs.resumed(() =>
      this.legs === null ? undefined : acknowledgesFailed(this.legs, this.uuid),
    );
    // The kernel may hold writes for a failure that it has reported to the previous daemon.
    if (this.#guards.reconnect !== null && this.#start === null && this.mirrorLegs.isLive) this.legFailed();
    if (this.wantsReload) this.#onTableNeeded(this);
  }

  #writeRecordAgain(): void {
    const disk = this.#disk;
    const legs = disk?.legs ?? null;
    if (this.#closed || this.#io.isPaused) return;
    this.#step((effects) => (legs === null ? disk?.writeMarks(effects) : disk?.recordLegs(legs, effects)));
  }

  get isEventAmbiguous(): boolean {
    return this.mirrorLegs.syncCount.isGuessed && isSyncEventDue((this.#disk as DiskLog).daemonValues);
  }

  get mayRequeue(): boolean {
    const { syncCount, hasWaitingTable } = this.mirrorLegs;
    return syncCount.isSuspending || (hasWaitingTable && this.log.state === 'live');
  }

  /** An error if the kernel has seen a leg fail since the last check, or null. */
  failureOf(mirror: MapperDevice): Error | null {
    const disk = this.#disk as DiskLog;
    const { syncCount, isInSync, facts } = this.mirrorLegs;
    // A held log's words hold its `TableFacts`, not an event count.
    if (facts.isHeld) return null;
    return takeLegFailure(disk, mirror, syncCount.hasReportedFull && isInSync, disk.hasFailedFlush);
  }

  #write(): void {
    const disk = this.#disk as DiskLog;
    this.#io.write(
      () => disk,
      (errno) => {
        // A FLUSH waits for this, so it avoids the closure that `#step` would need.
        this.#effects.reset();
        disk.isAheadOfLeg = this.store?.labelled?.isAheadOfLeg === true;
        (this.#start ?? disk).written(errno, this.#effects);
        this.#perform(this.#effects);
        this.mirrorLegs.written();
        if (this.#guards.retry?.written(errno) === true && this.wantsReload) this.#onTableNeeded(this);
        this.#imageStart?.written();
        void this.#savedMarks?.review(this.uuid, disk);
      },
    );
  }

  #flushLegs(): void {
    const disk = this.#disk as DiskLog;
    this.#io.flushLegs((outcome) => {
      const isFlushed = outcome === 'flushed';
      const isMissed =
        outcome === 'missed' || (isFlushed && this.mirrorLegs.lacksLeg(this.legs?.flushed?.()));
      this.#step((effects) =>
        isMissed ? disk.legsNotFlushed(effects) : disk.legsFlushed(isFlushed, effects),
      );
    });
  }
}

function interruptedFlushOf(disk: DiskLog, uuid: string): InterruptedFlush {
  const regions = () => ({ ...disk.bitmaps, leased: [disk.summary().recovering ?? []].flat() });
  return new InterruptedFlush({ uuid, parameters: disk.parameters, kept: disk, regions });
}

/** Whether the kernel may acknowledge a write that one leg failed. Never rejects. */
async function acknowledgesFailed(legs: Legs, uuid: string): Promise<boolean> {
  const found = await legs.survey?.(uuid).catch(() => null);
  return found === null || found?.some(({ holdsWrites }) => holdsWrites === false) === true;
}
