import { RequestType } from '@dmlog/protocol';
import type { Random } from '../random.js';
import type { Bio } from './bio.js';
import { Mirror, type MirrorIo, type MirrorTarget } from './mirror.js';
import { RETRY_MS, type RequestProxy } from './proxy.js';
import type { KernelShared } from './shared.js';
import { type Body, type Request, Thread, ThreadState } from './thread.js';
import { type KernelWide, UserLog } from './user-log.js';

export interface MirrorTable extends MirrorTarget {
  readonly uuid: string;
  /** What the log is told at CTR: target length in sectors, log type, its arguments. */
  readonly logArguments: string;
  readonly integratedFlush: boolean;
}

/** One loaded table with its threads. */
interface Loaded {
  readonly mirror: Mirror;
  readonly threads: Thread[];
}

/** The worker and the late flush. */
const THREADS_PER_TABLE = 2;
const NO_TIME = Number.POSITIVE_INFINITY;
/** Requests that have no effect but their answer. */
const QUESTIONS: ReadonlySet<number> = new Set([
  RequestType.IN_SYNC,
  RequestType.GET_SYNC_COUNT,
  RequestType.IS_REMOTE_RECOVERING,
]);

/**
 * One mirror device of a kernel: its tables, its threads and what an operator does to it. Everything happens
 * by {@link step}: one thread goes on, or sends what it has to ask.
 */
export class Kernel {
  readonly shared: KernelShared;
  readonly proxy: RequestProxy;
  readonly wide: KernelWide;
  /** The device is suspended: bios wait for the next table. */
  suspended = true;
  readonly #io: MirrorIo;
  readonly #random: Random;
  readonly #haste: number;
  readonly #onStir: () => void;
  #live: Loaded | null = null;
  #inactive: Loaded | null = null;
  #isSwapping = false;
  #threads: Thread[] = [];
  #operator: Thread | null = null;
  #deferred: Bio[] = [];
  /** Of tables that were live. */
  #pastEvents = 0;
  #replaced: Mirror | null = null;
  #inFlight = 0;
  /** Those of them that are writes or flushes, as sysfs counts them. */
  writesInFlight = 0;
  /** Commands that hold the live table: it is not exchanged or removed before they have ended. */
  #readers = 0;
  readonly #luids: number[];

  constructor(init: {
    io: MirrorIo;
    random: Random;
    shared: KernelShared;
    /**
     * Pointers of the tables, in the order of their loads, if they are known. After them come those of
     * `shared`.
     */
    luids?: readonly number[];
    /**
     * Chance that a thread whose question was answered at once asks the next one before anything else
     * happens. Default: none.
     */
    haste?: number;
    /** There may be something to do again. */
    onStir?: () => void;
  }) {
    this.#io = init.io;
    this.#onStir = init.onStir ?? (() => {});
    this.#random = init.random;
    this.#haste = init.haste ?? 0;
    this.#luids = [...(init.luids ?? [])];
    this.shared = init.shared;
    this.proxy = init.shared.proxy;
    this.wide = init.shared.wide;
  }

  /** The live table, or null. */
  get live(): Mirror | null {
    return this.#live?.mirror ?? null;
  }

  /** `event_nr`. A replaced table is heard until it is destroyed (dm.c, __bind). */
  get events(): number {
    return this.#pastEvents + (this.live?.events ?? 0) + (this.#replaced?.events ?? 0);
  }

  /** Of the table that was loaded and not yet resumed; 0: there is none. */
  get inactiveRegions(): number {
    return this.#inactive?.mirror.log.regionCount ?? 0;
  }

  get inactive(): Mirror | null {
    return this.#inactive?.mirror ?? null;
  }

  /** do_resume() takes the inactive table before it suspends the live one. From then on dmsetup does not show it. */
  get showsInactive(): boolean {
    return this.hasInactive && !this.#isSwapping;
  }

  get hasInactive(): boolean {
    return this.#inactive !== null;
  }

  get threads(): readonly Thread[] {
    return this.#threads;
  }

  /** A request of this type waits for its answer. */
  isAsking(type: number): boolean {
    for (const { state, request } of this.#threads)
      if (state === ThreadState.WAITS && request?.type === type) return true;
    return false;
  }

  /** What it holds then ends with an error: a mirror that is removed must not be in use. */
  isBeingRemoved = false;

  /** An operator's command is under way. */
  get isOperated(): boolean {
    return this.#operator !== null;
  }

  get isQuiet(): boolean {
    return (
      this.#operator === null &&
      this.#inFlight === 0 &&
      this.#deferred.length === 0 &&
      this.#threads.every(({ state }) => state === ThreadState.BLOCKED) &&
      this.#live?.mirror.isIdle !== false
    );
  }

  /** Whether a table here holds the log device. */
  get holdsLogDevice(): boolean {
    return this.#live?.mirror.log.deviceName != null || this.#inactive?.mirror.log.deviceName != null;
  }

  submit(bio: Bio): void {
    this.#onStir();
    if (this.suspended || this.#live === null) {
      this.#deferred.push(bio);
      return;
    }
    this.#inFlight++;
    if (bio.isWrite) this.writesInFlight++;
    const { mirror } = this.#live;
    if (bio.region < mirror.log.regionCount) mirror.map(bio);
    // Behind the end of a table that was cut.
    else this.#io.ended(bio, false);
  }

  /** The region of an IN_SYNC that the worker is about to repeat, because the daemon now has an answer. */
  get repeatedRegion(): number | undefined {
    const repeats = ({ request, isRepeating, state }: Thread): boolean =>
      isRepeating && state === ThreadState.ASKS && request?.type === RequestType.IN_SYNC;
    return this.#threads.find(repeats)?.request?.words[0];
  }

  /** A bio that a table was given has left it. */
  bioLeft(bio: Bio, isRequeued = false): void {
    this.#inFlight--;
    if (bio.isWrite) this.writesInFlight--;
    if (isRequeued) this.#deferred.push(bio);
  }

  get readsInFlight(): number {
    return this.#inFlight - this.writesInFlight;
  }

  /** Starts a command of an operator, unless one is under way. `done` is told 0 or a negative errno. */
  operate(command: Body<number>, done: (result: number) => void = () => {}): boolean {
    if (this.#operator !== null) return false;
    this.#onStir();
    const thread: Thread = new Thread('operator', this.#operation(command, done));
    this.#operator = thread;
    this.#threads.push(thread);
    return true;
  }

  *#operation(command: Body<number>, done: (result: number) => void): Body {
    const result = yield* command;
    this.#operator = null;
    done(result);
  }

  /** Starts a command that only reads the live table. It runs beside all others. */
  inquire(command: Body): void {
    this.#readers++;
    this.#threads.push(new Thread('inquiry', this.#inquiry(command)));
  }

  *#inquiry(command: Body): Body {
    yield* command;
    this.#readers--;
  }

  /** `dmsetup load`: mirror_ctr(). */
  *load(table: MirrorTable): Body<number> {
    const { shared } = this;
    const luid = this.#luids.shift() ?? shared.nextLuid;
    // A pointer: the allocator likes to give the same one again.
    if (luid === shared.nextLuid) shared.nextLuid += 0x1000;
    const log = new UserLog({
      uuid: table.uuid,
      luid,
      arguments: table.logArguments,
      regions: table.regionCount,
      integratedFlush: table.integratedFlush,
      wide: this.wide,
    });
    const error = yield* log.ctr();
    if (error !== 0) return error;
    const mirror = new Mirror(log, table, this.#io);
    const threads = [new Thread('kmirrord', mirror.worker()), new Thread('dmlog_wq', this.#lateFlusher(log))];
    this.#threads.push(...threads);
    const before = this.#inactive;
    this.#inactive = { mirror, threads };
    if (before !== null) yield* this.#destroy(before);
    return 0;
  }

  /** `dmsetup clear`. */
  *clear(): Body<number> {
    const table = this.#inactive;
    this.#inactive = null;
    if (table !== null) yield* this.#destroy(table);
    return 0;
  }

  /** `dmsetup suspend` */
  *suspend(noflush: boolean): Body<number> {
    const table = this.#live;
    if (table === null || this.suspended) return 0;
    const { mirror } = table;
    mirror.noflush = noflush;
    mirror.releaseHolds();
    // dm_rh_stop_recovery(): down(), then wait for what is in flight.
    yield () => mirror.hash.permits > 0;
    mirror.hash.permits--;
    yield () => mirror.hash.recoveriesInFlight === 0;
    yield* mirror.log.presuspend();
    yield () => mirror.isIdle;
    this.suspended = true;
    yield () => this.#inFlight === 0;
    yield* mirror.log.postsuspend();
    mirror.isAtRest = true;
    return 0;
  }

  /**
   * `dmsetup resume --noflush`: the inactive table, if there is one, takes the live one's place. Without the
   * flag, writes that are held end with an error.
   */
  *resume(noflush = true): Body<number> {
    const next = this.#inactive;
    if (next !== null) {
      this.#isSwapping = true;
      yield* this.suspend(noflush);
      if (this.#readers > 0) yield () => this.#readers === 0;
      const before = this.#live;
      this.#isSwapping = false;
      this.#inactive = null;
      this.#replaced = before?.mirror ?? null;
      next.mirror.events = 0;
      this.#live = next;
      yield* this.#resumeLive(next.mirror);
      if (before !== null) yield* this.#destroy(before);
      this.#pastEvents += this.#replaced?.events ?? 0;
      this.#replaced = null;
    } else if (this.#live !== null && this.suspended) {
      this.#live.mirror.hash.noteLeftOver();
      yield* this.#resumeLive(this.#live.mirror);
    }
    return 0;
  }

  *#resumeLive(mirror: Mirror): Body {
    mirror.suspending = false;
    yield* mirror.log.resume();
    mirror.startRecovery();
    this.suspended = false;
    for (const bio of this.#deferred.splice(0)) this.submit(bio);
  }

  /** `dmsetup remove` */
  *remove(): Body<number> {
    if (this.#inactive !== null) yield* this.clear();
    this.isBeingRemoved = true;
    yield* this.suspend(false);
    if (this.#readers > 0) yield () => this.#readers === 0;
    const table = this.#live;
    this.#live = null;
    this.#pastEvents = 0;
    this.isBeingRemoved = false;
    if (table !== null) yield* this.#destroy(table);
    return 0;
  }

  /** `dmsetup status`: mirror_status() */
  *status(): Body<number> {
    const mirror = this.live;
    if (mirror === null) return 0;
    yield* mirror.log.getSyncCount();
    yield* mirror.log.status();
    return 0;
  }

  *#destroy({ mirror, threads }: Loaded): Body {
    yield () => mirror.isIdle;
    const { log } = mirror;
    if (log.lateFlushAtMs >= 0) {
      log.lateFlushAtMs = -1;
      yield* log.lateFlush();
    }
    yield () => threads[1]?.state === ThreadState.BLOCKED && mirror.isIdle;
    this.#threads = this.#threads.filter((thread) => !threads.includes(thread));
    yield* log.dtr();
  }

  *#lateFlusher(log: UserLog): Body {
    for (;;) {
      yield () => log.lateFlushAtMs >= 0 && this.wide.nowMs >= log.lateFlushAtMs;
      log.lateFlushAtMs = -1;
      yield* log.lateFlush();
    }
  }

  /** A thread waits for a daemon, or has had no answer for a second. */
  get isStalled(): boolean {
    const { lostThreads, nowMs } = this.wide;
    const isLate = ({ state, wakeAtMs }: Thread): boolean =>
      state === ThreadState.WAITS && nowMs > wakeAtMs - RETRY_MS + 1000;
    return lostThreads > 0 || this.#threads.some(isLate);
  }

  /** One thread goes on. False: none can. */
  step(nowMs: number): boolean {
    this.wide.nowMs = nowMs;
    const threads = this.#threads;
    const { length } = threads;
    const first = length > 1 ? this.#random.below(length) : 0;
    for (let i = 0; i < length; i++) {
      const thread = threads[(first + i) % length] as Thread;
      if (thread.state === ThreadState.ASKS) {
        this.#send(thread);
        return true;
      }
      if (thread.state === ThreadState.WAITS) {
        if (nowMs < thread.wakeAtMs) continue;
        this.#io.coverage.saw('request repeated after 15 s');
        this.#send(thread);
        return true;
      }
      if (!thread.isReady(nowMs)) continue;
      this.#run(thread);
      return true;
    }
    return false;
  }

  /**
   * Goes on at once with an answer that comes at once; in haste also with what it asks next, until it has
   * changed something.
   */
  #send(thread: Thread): void {
    for (;;) {
      this.proxy.send(thread, this.wide.nowMs);
      if (thread.reply === null) return;
      const isQuestion = this.#haste > 0 && QUESTIONS.has((thread.request as Request).type);
      this.#run(thread);
      if (!isQuestion || thread.state !== ThreadState.ASKS || !this.#random.chance(this.#haste)) return;
    }
  }

  #run(thread: Thread): void {
    thread.run(this.wide.nowMs);
    if (thread.state === ThreadState.ENDED) this.#threads = this.#threads.filter((one) => one !== thread);
  }

  /** Threads of a table that goes are left: {@link nextMs} does not know when they wake up. */
  get hasOldThreads(): boolean {
    const tables = (this.#live === null ? 0 : 1) + (this.#inactive === null ? 0 : 1);
    return this.#threads.length > THREADS_PER_TABLE * tables + (this.#operator === null ? 0 : 1);
  }

  /** When something happens here by itself. */
  get nextMs(): number {
    return this.nextMsAfter(-1);
  }

  /** A timer stays overdue while its thread waits for an answer. */
  nextMsAfter(afterMs: number): number {
    const wakesAtMs = this.#live?.mirror.wakeAtMs ?? NO_TIME;
    let next = wakesAtMs > afterMs ? wakesAtMs : NO_TIME;
    for (const { state, wakeAtMs } of this.#threads) {
      if (state === ThreadState.SLEEPS || state === ThreadState.WAITS) next = Math.min(next, wakeAtMs);
    }
    for (const table of [this.#live, this.#inactive]) {
      const atMs = table?.mirror.log.lateFlushAtMs ?? -1;
      if (atMs > afterMs) next = Math.min(next, atMs);
    }
    return next;
  }

  /** The live table and the inactive one. */
  get tables(): Mirror[] {
    return [this.#live, this.#inactive].flatMap((table) => table?.mirror ?? []);
  }

  /** What waits in a thread: for stories and failures. */
  describe(): string {
    return this.#threads
      .map(({ name, state, request }) => `${name} ${state}${request === null ? '' : ` type ${request.type}`}`)
      .join(', ');
  }
}
