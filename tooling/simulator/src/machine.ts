import { DaemonProcess } from './daemon-process.js';
import { Device } from './device.js';
import type { Run } from './device-host.js';
import { excuse, playsLaterSeries } from './excuses.js';
import type { Ground } from './ground.js';
import type { Kernel } from './kernel/kernel.js';
import { bootKernel, type KernelShared } from './kernel/shared.js';
import type { Thread } from './kernel/thread.js';
import { hidesFailedLeg, legTraffic, mirrorEvents } from './leg-views.js';
import { openStore } from './log-store.js';
import { memoryFiles } from './memory-fs.js';
import { describeRequest } from './text.js';
import { promises, settleInNameOf } from './virtual-time.js';
import type { Volume } from './volume.js';

/** What all machines share. */
export interface Surroundings extends Run {
  /** All mirrors. A machine has those that name its node. */
  readonly volumes: readonly Volume<Device>[];
  readonly askFence: NonNullable<Ground['askFence']>;
  readonly newBootId: () => string;
  /** A member is about to join. */
  readonly onJoin: () => void;
  readonly onRequest: (machine: Machine, thread: Thread) => void;
}

const NOTHING = () => {};
const NO_TIME = Number.POSITIVE_INFINITY;
const RESTLESS = Number.NEGATIVE_INFINITY;

/** One machine: a kernel with one mirror or several, and perhaps a daemon. */
export class Machine {
  readonly nodeId: number;
  readonly around: Surroundings;
  readonly devices: readonly Device[];
  /** The first mirror, which all machines have. */
  readonly first: Device;
  /** What the mirrors of the kernel that runs now share. */
  kernelShared: KernelShared;
  daemon: DaemonProcess | null = null;
  /** The other one of two while a daemon hands over its place: first the next one, then the last one. */
  #other: DaemonProcess | null = null;
  /** It stands still. */
  paused = false;
  /** Its power is off since a crash. */
  off = false;
  /** What it writes takes very long to reach the legs. */
  slow = false;
  /**
   * What its daemon knew was lost: its kernel may believe in sync what is not, for as long as its table
   * lives.
   */
  knowledgeLost = false;
  /** Datagrams are lost with these chances at the moment. */
  lossy = 0;
  requests = 0;
  /** Before this time nothing can happen here, and to see that takes so many draws. */
  #restsUntilMs = RESTLESS;
  #restDraws = 0;
  #bootId: string;
  #clockOffsetMs = 0;
  #seq = 0;

  constructor(nodeId: number, around: Surroundings) {
    this.nodeId = nodeId;
    this.around = around;
    this.#bootId = around.newBootId();
    this.kernelShared = this.#bootKernel();
    this.devices = around.volumes
      .filter(({ parameters }) => parameters.nodeIds.includes(nodeId))
      .map((volume, index) => new Device(this, volume, index));
    this.first = this.devices[0] as Device;
  }

  /** Of the first mirror. */
  get kernel(): Kernel {
    return this.first.kernel;
  }

  // Steps

  /** Something happens here, if anything can. False: nothing could. */
  step(): boolean {
    if (this.paused) return false;
    const { random } = this.around;
    const nowMs = this.around.nowMs();
    if (nowMs < this.#restsUntilMs) {
      random.skip(this.#restDraws);
      return false;
    }
    const { daemon } = this;
    const { drawn } = random;
    const first = random.below(8);
    for (let i = 0; i < 4; i++) {
      const what = first < 4 ? i : (first + i) % 4;
      if (what < 2 ? this.#stepDevices(what, nowMs) : this.#stepDaemon(daemon, what)) {
        this.stir();
        return true;
      }
    }
    // Nothing changes here before that time, unless something stirs; of a slow machine's data the next look
    // may be lucky.
    if (this.#mayRest) {
      this.#restsUntilMs = this.nextMs;
      this.#restDraws = random.drawn - drawn;
    }
    return false;
  }

  #stepDevices(what: number, nowMs: number): boolean {
    const { devices } = this;
    const { length } = devices;
    const first = length > 1 ? this.around.random.below(length) : 0;
    for (let i = 0; i < length; i++) {
      const device = devices[(first + i) % length] as Device;
      if (what === 0 ? device.kernel.step(nowMs) : device.land()) return true;
    }
    return false;
  }

  get #mayRest(): boolean {
    for (const { writesLegs, kernel } of this.devices) if (writesLegs || kernel.hasOldThreads) return false;
    return true;
  }

  /** Something may be possible here that was not before. */
  readonly stir = (): void => {
    this.#restsUntilMs = RESTLESS;
  };

  #stepDaemon(daemon: DaemonProcess | null, what: number): boolean {
    if (daemon === null) return false;
    const other = this.#other;
    return what === 2
      ? daemon.runJob() || other?.runJob() === true
      : daemon.runTimer() || other?.runTimer() === true;
  }

  get needsSettling(): boolean {
    return this.daemon?.needsSettling === true || this.#other?.needsSettling === true;
  }

  /** Lets the promises of the last step go on, where there are any. */
  settle(): Promise<void> | null {
    const { daemon } = this;
    if (this.#other?.needsSettling === true) return this.#settleBoth();
    if (daemon?.needsSettling !== true) return null;
    this.stir();
    return settleInNameOf(daemon, NOTHING).then(() => daemon.settled());
  }

  async #settleBoth(): Promise<void> {
    for (const daemon of [this.daemon, this.#other]) {
      if (daemon?.needsSettling !== true) continue;
      this.stir();
      await settleInNameOf(daemon, NOTHING);
      daemon.settled();
    }
    if (this.#other?.dead === true) this.#other = null;
  }

  /** When something happens here by itself. */
  get nextMs(): number {
    if (this.paused) return Number.POSITIVE_INFINITY;
    if (this.#restsUntilMs !== RESTLESS) return this.#restsUntilMs;
    let next = Math.min(this.daemon?.nextMs ?? NO_TIME, this.#other?.nextMs ?? NO_TIME) - this.#clockOffsetMs;
    for (const { kernel } of this.devices) next = Math.min(next, kernel.nextMs);
    return next;
  }

  get isDaemonQuiet(): boolean {
    return this.daemon?.hasJobs !== true && (this.#other === null || this.#other.dead);
  }

  // Faults

  crash(): void {
    this.stir();
    for (const device of this.devices) device.tear();
    this.#killBoth(true);
    this.#bootId = this.around.newBootId();
    this.#clockOffsetMs = 0;
    this.paused = false;
    this.kernelShared = this.#bootKernel();
    for (const device of this.devices) device.boot();
    // A runtime directory that is not on a tmpfs outlives the machine.
    if (this.around.random.chance(0.5)) for (const path of this.statePaths()) memoryFiles.remove(path);
    else if (this.statePaths().length > 0) this.around.coverage.saw('state of another boot left behind');
  }

  killDaemon(): void {
    this.stir();
    this.#killBoth(false);
  }

  /** Its daemon waits for a flush that will fail: the moment for a hand-over. */
  isToHandOver = false;
  /** That may happen. */
  failsAtHandOver = false;
  /** A leg reports its lost cache to this machine alone: the moment for a death. */
  isWitness = false;

  #killBoth(withMachine: boolean): void {
    this.daemon?.kill(withMachine);
    this.#other?.kill(withMachine);
    this.daemon = null;
    this.#other = null;
  }

  /** The daemon begins to hand over its place to another process, unless it does already. */
  async handOver(): Promise<void> {
    const { daemon } = this;
    if (daemon?.ready !== true || this.#other !== null) return;
    this.stir();
    const next = new DaemonProcess(this.#ground());
    this.#other = next;
    await next.succeed(daemon, (taken) => {
      if (!taken) this.#other = null;
      else {
        this.around.coverage.saw('daemon handed over its place');
        if (this.#servesSeveral) this.around.coverage.saw('daemon with several logs handed over');
        this.daemon = next;
        this.#other = daemon;
      }
    });
  }

  get #servesSeveral(): boolean {
    return this.devices.filter(({ kernel }) => kernel.live !== null).length > 1;
  }

  /** Of the kernel that runs now. */
  get bootId(): string {
    return this.#bootId;
  }

  /** The files of its runtime directory. */
  statePaths(): string[] {
    return memoryFiles.list(`${this.#runtimeDir}/state`);
  }

  async startDaemon(): Promise<void> {
    if (this.daemon !== null) return;
    this.stir();
    this.daemon = new DaemonProcess(this.#ground());
    await this.daemon.start();
  }

  jumpClock(byMs: number): void {
    this.stir();
    this.#clockOffsetMs += byMs;
  }

  get #runtimeDir(): string {
    return `/run/${this.nodeId}`;
  }

  #bootKernel(): KernelShared {
    const { around } = this;
    const shared = bootKernel({
      // Different boots, the same pointers: the allocator has its habits.
      firstLuid: 0x6600_0000 + 0x10_0000 * around.random.below(2),
      firstSeq: this.#seq,
      send: (thread, frame, length) => this.#send(thread, frame, length),
    });
    shared.wide.onReconnect = () => around.coverage.saw('kernel reconnected');
    return shared;
  }

  #send(thread: Thread, frame: Uint8Array, length: number): boolean {
    const { random, coverage, story } = this.around;
    this.requests++;
    this.#seq = this.kernelShared.proxy.seq;
    if (story !== null) {
      const device = this.devices.find(({ volume }) => volume.parameters.uuid === thread.request?.log.uuid);
      story(`node ${this.nodeId}${device?.label ?? ''} asks ${describeRequest(thread)} (seq ${thread.seq})`);
    }
    const { daemon } = this;
    if (daemon === null) return false;
    this.around.onRequest(this, thread);
    if (this.lossy > 0 && random.chance(this.lossy)) {
      coverage.saw('request lost');
      story?.(`node ${this.nodeId}   the request is lost (seq ${thread.seq})`);
      return true;
    }
    const replyIsLost = this.lossy > 0 && random.chance(this.lossy);
    if (replyIsLost) {
      coverage.saw('reply lost');
      story?.(`node ${this.nodeId}   the reply will be lost (seq ${thread.seq})`);
    }
    return daemon.deliver(frame, length, replyIsLost);
  }

  #ground(): Ground {
    const { around, nodeId } = this;
    const { parameters } = around;
    const daemonNow = () => around.nowMs() + this.#clockOffsetMs;
    const hasTraffic = parameters.clustered ? !excuse('idle-kernel') : Boolean(parameters.disks?.flushRate);
    const ground: Ground = {
      nodeId,
      clusterNetwork: around.network,
      storage: { openStore: (path, io) => openStore(this.devices, path, io) },
      ...(hasTraffic ? { trafficOf: (user) => legTraffic(this.devices, user) } : {}),
      ...(parameters.disks?.flushRate && this.devices.some(({ volume }) => !volume.parameters.handlesErrors)
        ? { lettersOf: (user) => hidesFailedLeg(this.devices, user) }
        : {}),
      eventsOf: (user, uuid) => mirrorEvents(this.devices, user, uuid),
      random: around.random,
      coverage: around.coverage,
      bootId: this.#bootId,
      runtimeDir: this.#runtimeDir,
      lazyClear: parameters.lazyClear,
      markAheadBytes: parameters.markAheadBytes,
      reload: parameters.reload,
      nowMs: daemonNow,
      toKernel: (bytes) => {
        if (this.daemon?.dead === false) this.#toKernel(bytes);
      },
      dmsetup: (args, input) => this.#dmsetup(args, input),
      ...(parameters.fencing === undefined ? {} : { askFence: around.askFence }),
      ...(parameters.fencing !== undefined && playsLaterSeries() ? { nodeIds: parameters.nodeIds } : {}),
      onJoin: around.onJoin,
      story: around.story === null ? null : (line) => around.story?.(`node ${nodeId}${line}`),
      fail: around.fail,
      stir: this.stir,
    };
    return ground;
  }

  #toKernel(bytes: Uint8Array): void {
    this.stir();
    const { story } = this.around;
    const { proxy } = this.kernelShared;
    if (story !== null) {
      const answered = proxy.describe(bytes);
      if (answered !== null) story(`node ${this.nodeId}   is answered ${answered}`);
    }
    const before = proxy.again;
    proxy.receive(bytes);
    if (proxy.again > before) this.around.coverage.saw('asked again by EAGAIN');
  }

  /** What the daemon's reload hook runs. Devices are called by the uuids of their logs. */
  #dmsetup(args: readonly string[], input: string): Promise<string> {
    if (args[0] === 'table' && !args.includes('--inactive')) {
      const live = this.devices.filter(({ kernel }) => kernel.live !== null);
      return Promise.resolve(live.map(({ name, tableText }) => `${name}: ${tableText}`).join('\n'));
    }
    const device = this.devices.find(({ name }) => name === args.at(-1));
    if (device === undefined) return Promise.reject(new Error(`${args.at(-1)}: no such device`));
    const { kernel } = device;
    const run = (command: ReturnType<Kernel['resume']>) =>
      new Promise<string>((resolve, reject) => {
        const accepted = kernel.operate(command, (result) => {
          promises.pending = true;
          if (result === 0) resolve('');
          else reject(new Error(`dmsetup ${args.join(' ')}: ${result}`));
        });
        if (!accepted) reject(new Error('the device is busy'));
      });
    switch (args[0]) {
      case 'table':
        return Promise.resolve(device.inactiveText);
      case 'info':
        if (kernel.isOperated) return Promise.resolve('L-sw');
        return Promise.resolve(`${kernel.suspended ? 'L-s' : kernel.hasInactive ? 'LI-' : 'L--'}w`);
      // Of its legs only the second one fails.
      case 'status':
        return Promise.resolve('');
      case 'load':
        return run(device.loadText(input));
      default:
        this.around.coverage.saw('reload by the daemon');
        if (this.#servesSeveral) this.around.coverage.saw('one of several mirrors reloaded by the daemon');
        return run(kernel.resume(args.includes('--noflush')));
    }
  }
}
