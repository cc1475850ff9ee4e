import type { GroupMember, SimulatedMember } from '@dmlog/cluster';
import { emptyStats, type FrameHandler, SLOT_BYTES, type Transport } from '@dmlog/connector';
import { type RunningDaemon, type ServeParts, type ServeStart, serve } from '@dmlog/daemon';
import { type MapperDevice, type PreviousDaemon, RuntimeState, type Served } from '@dmlog/daemon/internal';
import type { DirtyLog } from '@dmlog/log';
import { RequestType } from '@dmlog/protocol';
import type { Device } from './device.js';
import { configOf, type Ground } from './ground.js';
import { clusterAccess } from './group-seat.js';
import { mapping } from './memory-fs.js';
import { putAll, type StoreIo, type StoreWrite, tear } from './store-io.js';
import { storyLogger } from './story-logger.js';
import type { System, SystemUser } from './system/system.js';
import { TimerQueue } from './timer-queue.js';
import { actAs, inNameOf, promises, settleInNameOf, Timer } from './virtual-time.js';

/**
 * A netlink receive buffer of this many requests: more than mirrors have under way, less than a stuck kernel
 * repeats.
 */
const RECEIVE_QUEUE_MAX = 64;
/** Of the socket, which goes from one daemon to the next: any number. */
const DESCRIPTOR = 3;

type Job = () => void;

/**
 * A daemon as a process: our real one, from the datagram on. Transport, clock, log device, legs, runtime
 * directory and group are the simulation's. It dies at any moment between two steps, and its files outlive
 * it.
 */
export class DaemonProcess implements SystemUser {
  /** The errors that it has logged. */
  readonly errors = new Set<string>();
  dead = false;
  ready = false;
  /** Found by the registry of its logs. */
  logs: { entries(): Iterable<[unknown, Served]> } | null = null;
  /** Group members, with what they were told last. */
  readonly members = new Set<SimulatedMember>();
  readonly #ground: Ground;
  readonly #arena = new Uint8Array(SLOT_BYTES);
  readonly #jobs: Job[] = [];
  readonly #asyncJobs: Job[] = [];
  readonly #timers = new TimerQueue();
  /** Writes that are on their way to the log devices. */
  readonly #writes: StoreWrite[] = [];
  /** Flushes of legs that it waits for: each ends when it is called. */
  readonly #flushes = new Set<(isHeard: boolean) => void>();
  #handler: FrameHandler | null = null;
  running: RunningDaemon | null = null;
  /** It reads nothing: another one is to take its place. */
  #paused = false;
  #received: { bytes: Uint8Array; lost: boolean }[] = [];
  /** Promises may have something to go on with. */
  needsSettling = false;
  /** By uuid, as they were found after so many settlings. Logs come by promises and go with DTR. */
  readonly #servedLogs = new Map<string, { logs: readonly DirtyLog[]; foundAt: number }>();
  #settlings = 0;
  /** What was asked for last, if it is true still. */
  #lastServed: { readonly uuid: string; readonly logs: readonly DirtyLog[] } | null = null;

  constructor(ground: Ground) {
    this.#ground = ground;
  }

  get nowMs(): number {
    return this.#ground.nowMs();
  }

  /** Logs of the tables that a mirror has. */
  servedLogs(uuid: string): readonly DirtyLog[] {
    const last = this.#lastServed;
    if (last !== null && last.uuid === uuid) return last.logs;
    const known = this.#servedLogs.get(uuid);
    const logs = known?.foundAt === this.#settlings ? known.logs : this.#findLogs(uuid, known?.logs);
    this.#servedLogs.set(uuid, { logs, foundAt: this.#settlings });
    this.#lastServed = { uuid, logs };
    return logs;
  }

  /** Returns `known` if nothing has changed, so that callers can compare lists. */
  #findLogs(uuid: string, known: readonly DirtyLog[] | undefined): readonly DirtyLog[] {
    const logs: DirtyLog[] = [];
    for (const [, { name, log }] of this.logs?.entries() ?? []) if (name.uuid === uuid) logs.push(log);
    const isKnown = known?.length === logs.length && logs.every((log, i) => log === known[i]);
    return isKnown ? known : logs;
  }

  /** The log of one table: of others of its uuid the daemon may not have heard that they are gone. */
  logOf(luid: number): DirtyLog | null {
    for (const [, { name, log }] of this.logs?.entries() ?? [])
      if (name.luidLow === luid % 2 ** 32 && name.luidHigh === Math.floor(luid / 2 ** 32)) return log;
    return null;
  }

  isInGroupAs({ pid }: GroupMember): boolean {
    for (const { state, self } of this.members)
      if (self.pid === pid && (state === 'joining' || state === 'joined')) return true;
    return false;
  }

  /** To be called when promises went on. */
  settled(): void {
    this.needsSettling = false;
    this.#settlings++;
    this.#lastServed = null;
  }

  addTimer(timer: Timer): void {
    if (this.dead) return;
    this.#ground.stir();
    this.#timers.add(timer);
  }

  removeTimer(timer: Timer): void {
    this.#timers.remove(timer);
  }

  addImmediate(run: () => void): void {
    this.#addJob(this.#jobs, run);
  }

  #addJob(jobs: Job[], job: Job): void {
    if (this.dead) return;
    this.#ground.stir();
    jobs.push(job);
  }

  /** A write of several blocks to the log device is under way, and most of it is to come. */
  get writesSeveralBlocks(): boolean {
    return this.#writes.some(({ blocks }) => blocks.length > 1);
  }

  /** When its next timer is due. */
  get nextMs(): number {
    return this.#timers.nextAtMs;
  }

  /** A write to the device's log device is on its way. */
  writesImage(device: Device): boolean {
    return this.#writes.some((write) => write.disk === device.volume.disk);
  }

  get hasJobs(): boolean {
    return this.#jobs.length > 0 || this.#asyncJobs.length > 0;
  }

  /** Begins to start. It serves once {@link ready}. */
  async start(): Promise<void> {
    await settleInNameOf(this, () => this.#start(undefined));
  }

  /**
   * Begins to start in the place of `previous`. That serves on until this one is ready; if this one is
   * refused, `previous` goes on. `onEnd` is told whether the place is this one's now.
   */
  async succeed(previous: DaemonProcess, onEnd: (taken: boolean) => void): Promise<void> {
    const refused = new Error('refused');
    const takeOver = () =>
      new Promise<PreviousDaemon>((resolve, reject) => {
        previous.#giveWay((paused) => {
          if (paused === null) return this.#addJob(this.#asyncJobs, () => reject(refused));
          this.#addJob(this.#asyncJobs, () => {
            this.#received.push(...previous.#received.splice(0));
            onEnd(true);
            resolve(paused);
          });
        });
      });
    const start: ServeStart = {
      descriptor: null,
      takeOver,
      onServing: () => previous.#addJob(previous.#asyncJobs, () => previous.#release()),
    };
    await settleInNameOf(this, () =>
      this.#start(start, (error) => {
        if (error !== refused) return this.#ground.fail(error);
        this.kill(false);
        onEnd(false);
      }),
    );
  }

  /** Pauses, and lets go of everything where it can; else it serves on, and tells null. */
  #giveWay(done: (paused: PreviousDaemon | null) => void): void {
    const fail = (error: unknown) => this.#ground.fail(error);
    this.#addJob(this.#asyncJobs, () => {
      const handOver = this.running?.handOver;
      if (handOver == null) return done(null);
      const offer = async () => {
        const paused = await handOver.pause();
        if (paused === null) inNameOf(this, () => handOver.resume());
        else {
          // The disks go on with what they were asked, whoever hears of it.
          for (const end of [...this.#flushes]) inNameOf(this, () => end(true));
          await inNameOf(this, () => handOver.letGo());
        }
        done(paused);
      };
      offer().catch(fail);
    });
  }

  #release(): void {
    this.running?.handOver
      ?.release()
      .then(() => this.kill(false))
      .catch((error: unknown) => this.#ground.fail(error));
  }

  #start(start: ServeStart | undefined, onFailed: (error: unknown) => void = this.#ground.fail): void {
    const ground = this.#ground;
    const { storage } = ground;
    const logger = storyLogger(ground.story, this.errors);
    const parts: ServeParts = {
      openTransport: () => this.#transport(),
      ...('system' in storage
        ? {}
        : { openStore: (path) => this.later(() => storage.openStore(path, this.io)) }),
      openState: () =>
        new RuntimeState({ runtimeDir: ground.runtimeDir, logger, binding: mapping, bootId: ground.bootId }),
      legTraffic: ground.trafficOf?.(this),
      hidesFailedLeg: ground.lettersOf?.(this),
      findName: async () => null,
      dmsetup: (args, input = '') => this.dmsetup(args, input),
      tableLock: () => (ground.lockTables === undefined ? () => {} : ground.lockTables(this)),
      changeLock: () => (ground.lockTables === undefined ? () => {} : ground.lockTables(otherTaker(this))),
      inspect: (logs) => {
        this.logs = logs;
      },
      ...(ground.readSiteOf === undefined ? {} : { readDevices: ground.readSiteOf(this) }),
      ...(ground.clusterNetwork === null ? {} : { cluster: clusterAccess(this, ground) }),
    };
    serve(configOf(ground), logger, parts, start).then((running) => {
      this.running = running;
    }, onFailed);
  }

  /** A datagram of the kernel. False: no process listens. */
  deliver(frame: Uint8Array, length: number, replyIsLost: boolean): boolean {
    if (this.dead) return false;
    if (this.#handler === null || this.#paused || this.#received.length > 0) {
      // It waits in the socket.
      if (this.#received.length < RECEIVE_QUEUE_MAX)
        this.#received.push({ bytes: frame.slice(0, length), lost: replyIsLost });
      return true;
    }
    this.#serve(frame, length, replyIsLost);
    return true;
  }

  #serve(frame: Uint8Array, length: number, replyIsLost: boolean): void {
    const arena = this.#arena;
    arena.set(frame);
    const before = actAs(this);
    let reply = 0;
    try {
      reply = (this.#handler as FrameHandler)(0, length, 0);
    } finally {
      actAs(before);
    }
    // CTR goes on by promises, and so do joins and leaves of a group.
    const type = arena[188] as number;
    if (type <= RequestType.DTR) this.needsSettling = true;
    if (type <= RequestType.RESUME) promises.pending = true;
    if (reply > 0 && !replyIsLost) this.#ground.toKernel(arena);
  }

  /** Does one thing that waits. False: nothing does. */
  runJob(): boolean {
    if (this.#handler !== null && !this.#paused && this.#received.length > 0) {
      const { bytes, lost } = this.#received.shift() as { bytes: Uint8Array; lost: boolean };
      this.#serve(bytes, bytes.length, lost);
      return true;
    }
    const isAsync =
      this.#asyncJobs.length > 0 && (this.#jobs.length === 0 || this.#ground.random.chance(0.5));
    const job = (isAsync ? this.#asyncJobs : this.#jobs).shift();
    if (job === undefined) return false;
    promises.pending = true;
    if (isAsync) this.needsSettling = true;
    inNameOf(this, job);
    return true;
  }

  /** Runs one timer that is due. */
  runTimer(): boolean {
    const timer = this.#timers.takeDue(this.nowMs);
    if (timer === null) return false;
    promises.pending = true;
    if (!(timer.periodMs > 0)) this.needsSettling = true;
    inNameOf(this, timer.run);
    return true;
  }

  /** `kill -9`: what it wrote goes on to the device, in part where the whole machine dies. */
  kill(withMachine: boolean): void {
    const { random, coverage } = this.#ground;
    this.dead = true;
    for (const member of this.members) member.close();
    for (const write of this.#writes.splice(0)) {
      if (!withMachine) putAll(write);
      else if (tear(write, random)) coverage.saw('log device write torn');
    }
    // The disks go on with what they were asked, whoever hears of it.
    for (const end of [...this.#flushes]) end(false);
    this.#jobs.length = 0;
    this.#asyncJobs.length = 0;
    this.#timers.clear();
    this.#received = [];
  }

  #transport(): Transport {
    return {
      name: 'loopback',
      arena: this.#arena,
      port: 1,
      receiveBufferBytes: 1 << 20,
      start: (handler) => {
        this.#handler = handler;
        this.ready = true;
      },
      send: (bytes) => {
        if (this.dead) return;
        this.#ground.coverage.sawLateReply();
        this.#ground.toKernel(bytes);
      },
      // Nobody asks.
      stats: emptyStats,
      close: async () => {},
      handOver: {
        descriptor: DESCRIPTOR,
        pause: () => {
          this.#paused = true;
        },
        resume: () => {
          this.#paused = false;
          this.#ground.stir();
        },
      },
    };
  }

  /** Resolves with what `make` makes, as a job of its own. */
  later<T>(make: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#addJob(this.#asyncJobs, () => {
        try {
          resolve(make());
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  readonly io: StoreIo = {
    later: (job) => this.#addJob(this.#jobs, job),
    begins: (blocks) => this.#writes.push(blocks),
    ends: (blocks) => this.#writes.splice(this.#writes.indexOf(blocks), 1),
    flushes: this.#flushes,
    after: (ms, run) => this.addTimer(new Timer(this, run, ms, false)),
    unsettled: () => {
      this.needsSettling = true;
    },
  };

  get system(): System | null {
    const { storage } = this.#ground;
    return 'system' in storage ? storage.system : null;
  }

  /** The bundle calls it in the place of the daemon's function. Undefined: the system has the mirror's events. */
  findEvents(uuid: string): Promise<() => Promise<MapperDevice>> | undefined {
    const read = this.#ground.eventsOf?.(this, uuid);
    return read && Promise.resolve(read);
  }

  dmsetup(args: readonly string[], input: string): Promise<string> {
    const answer = this.#ground.dmsetup(args, input);
    return new Promise((resolve, reject) => {
      answer.then(
        (text) => void this.#addJob(this.#asyncJobs, () => resolve(text)),
        (error: unknown) => void this.#addJob(this.#asyncJobs, () => reject(error)),
      );
    });
  }
}

/** A second descriptor of the table lock, which ends with the same process. */
const otherTaker = (process: DaemonProcess): { readonly dead: boolean } => ({
  get dead() {
    return process.dead;
  },
});
