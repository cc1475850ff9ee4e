import { SimulatedNetwork } from '@dmlog/cluster';
import type { Checks } from './checks.js';
import { Coverage } from './coverage.js';
import type { Device } from './device.js';
import { DiskFaults } from './disk-faults.js';
import { drawFrom } from './drawn-crypto.js';
import { asFailure, SimulationFailure } from './failure.js';
import { Faults } from './faults.js';
import { Growth } from './growth.js';
import type { Thread } from './kernel/thread.js';
import type { Legs } from './legs.js';
import type { LogDisk } from './log-disk.js';
import { Machine, type Surroundings } from './machine.js';
import { memoryFiles } from './memory-fs.js';
import { Mercy } from './mercy.js';
import { Operator } from './operator.js';
import { describeWorld, type Parameters, parametersOf, type Resize } from './parameters.js';
import { courseOf, type Random } from './random.js';
import type { Situations } from './situations.js';
import type { Stage } from './stage.js';
import { Standstill } from './standstill.js';
import { promises, setWorldClock } from './virtual-time.js';
import { Watched } from './watched.js';
import { Workload } from './workload.js';

export interface RunOptions {
  readonly seed: number;
  /** See `Order`. */
  readonly variation?: number;
  /** Steps with faults; null: as the seed has it. */
  readonly steps: number | null;
  /** Only these steps are taken, of those with faults. Null: all. */
  readonly only: ReadonlySet<number> | null;
  readonly story: ((line: string) => void) | null;
}

export interface RunResult {
  readonly seed: number;
  /** Steps taken, including those after the faults. */
  readonly steps: number;
  readonly requests: number;
  readonly coverage: Coverage;
  readonly failure: { readonly step: number; readonly error: SimulationFailure } | null;
}

/**
 * Steps after the last fault within which everything must be answered and equal (I3), for each node; reloads
 * by the operator included.
 */
const HEAL_STEPS_MAX = 60_000;
const HEAL_STEPS_PER_REGION = 60;
/**
 * An operator who waits for a mirror to get in sync looks at it this often, in steps, and when there is no
 * progress.
 */
const OPERATOR_STEPS = 4000;
/** After so long a daemon that died is there again, in gentle runs: before those who miss it stop waiting. */
const START_MS = [10, 300, 3000] as const;
/** Longest sleep while nothing else happens. */
const SLEEP_MS_MAX = 20_000;

/** One run: a world, its faults, and what must hold in it. */
export class World implements Stage {
  readonly parameters: Parameters;
  readonly random: Random;
  readonly coverage = new Coverage();
  readonly machines: readonly Machine[];
  readonly volumes: readonly Watched[];
  /** The mirror that all machines have. */
  readonly first: Watched;
  readonly network: SimulatedNetwork | null;
  readonly #options: RunOptions;
  readonly #faults: Faults;
  readonly #diskFaults: DiskFaults | null;
  readonly growth: Growth;
  readonly mercy: Mercy = new Mercy(this);
  readonly #operator = new Operator(this);
  readonly #workload = new Workload(this);
  nowMs = 1000;
  /** The step that goes on. */
  stepNumber = 0;
  #boots = 1;
  #steps = 0;
  #networkStepped = false;
  /** In this step something happened but time. */
  #happened = false;
  readonly #standstill = new Standstill();
  /** When daemons that have died are there again, in gentle runs. */
  readonly #startsAtMs = new Map<Machine, number>();
  #digest = 0;
  #failure: SimulationFailure | null = null;

  constructor(options: RunOptions) {
    this.#options = options;
    const parameters = parametersOf(options.seed, options.steps);
    this.parameters = parameters;
    this.random = courseOf(options);
    drawFrom(this.random.next);
    setWorldClock(() => this.nowMs);
    const { nodeIds, clustered, chances, undeliveredMax } = parameters;
    this.first = new Watched(parameters);
    this.volumes = [this.first, ...parameters.others.map((one) => new Watched(one))];
    this.network = clustered
      ? new SimulatedNetwork({ nodes: nodeIds, random: this.random.next, chances, undeliveredMax })
      : null;
    memoryFiles.reset();
    const around: Surroundings = {
      parameters,
      network: this.network,
      volumes: this.volumes,
      random: this.random,
      coverage: this.coverage,
      nowMs: () => this.nowMs,
      newBootId: () => (this.#boots++).toString(16).padStart(32, '0'),
      story: options.story,
      fail: (error) => this.fail(error),
      askFence: (nodeId, answer) => this.#faults.fence?.ask(nodeId, answer),
      onJoin: () => this.situations.join(),
      onRequest: (machine, thread) => this.#noteRequest(machine, thread),
    };
    this.machines = nodeIds.map((nodeId) => new Machine(nodeId, around));
    for (const volume of this.volumes) {
      const devices = this.machines.flatMap((machine) => machine.devices);
      volume.watch(
        devices.filter((device) => device.volume === volume),
        this.coverage,
        parameters.isGentle,
      );
    }
    this.growth = new Growth(this, this.first);
    this.#faults = new Faults(this, options.story ?? (() => {}));
    const { disks } = parameters;
    this.#diskFaults = disks === null ? null : new DiskFaults(this, options.seed, disks);
  }

  get legs(): Legs {
    return this.first.legs;
  }

  get disk(): LogDisk | null {
    return this.first.disk;
  }

  get checks(): Checks {
    return this.first.checks;
  }

  get situations(): Situations {
    return this.first.situations;
  }

  /** The first failure counts. */
  fail(error: unknown): void {
    this.#failure ??= asFailure(error);
  }

  get description(): string {
    return describeWorld(this.parameters);
  }

  async run(): Promise<RunResult> {
    const { parameters } = this;
    const { only } = this.#options;
    try {
      for (const machine of this.machines) await machine.startDaemon();
      const { resizes } = parameters;
      let step = 1;
      for (; step <= parameters.steps && this.#failure === null; step++) {
        if (only !== null && !only.has(step)) continue;
        this.#begin(step);
        this.#workload.step(step);
        this.#diskFaults?.step(step);
        if (this.random.chance(parameters.faultRate)) {
          await this.#faults.happen();
          await null;
          this.#happened = true;
        }
        const isDue = parameters.handOverRate > 0 && this.random.chance(parameters.handOverRate);
        const machine = isDue
          ? this.random.pick(this.machines)
          : this.machines.find((one) => one.isToHandOver);
        if (machine !== undefined) {
          await this.#faults.handOver(machine);
          await null;
          this.#happened = true;
        }
        const witness = this.machines.find((one) => one.isWitness);
        if (witness !== undefined) {
          await this.#faults.strikeWitness(witness);
          await null;
          this.#happened = true;
        }
        const { prey } = this.#faults;
        if (prey !== null) {
          await this.#faults.strike(prey);
          await null;
          this.#happened = true;
        }
        if (parameters.rush !== null && this.#standstill.isDue()) {
          await this.#faults.relieve();
          await null;
          if (!this.growth.isUnderWay) this.#operator.operate();
        }
        if (this.#faults.fence !== null) await this.#faults.fence.step();
        if (resizes.length > 0) this.#resize(resizes);
        if (parameters.isGentle) await this.#startDaemons();
        this.#keepMirrors();
        this.nowMs += this.random.next() * 2;
        if (this.random.chance(0.002) && !this.#awaitsDaemon)
          this.nowMs += this.random.next() * this.random.pick([300, 3000, SLEEP_MS_MAX]);
        // What promises bring about belongs to the machine that stepped, and is over before another one does.
        if (this.#stepNetwork()) await this.#settle();
        if (this.#stepMachines()) await this.#settle();
        this.#check(step);
      }
      if (this.#failure === null) await this.#heal(step);
    } catch (error) {
      this.fail(error);
    }
    const error = this.#failure;
    return {
      seed: this.#options.seed,
      steps: this.#steps,
      requests: this.machines.reduce((sum, { requests }) => sum + requests, 0),
      coverage: this.coverage,
      failure: error === null ? null : { step: this.stepNumber, error },
    };
  }

  tell(line: string): void {
    this.#options.story?.(line);
  }

  #resize(resizes: readonly Resize[]): void {
    for (const { step, regionCount } of resizes) if (step === this.stepNumber) this.growth.begin(regionCount);
    this.growth.step();
  }

  #begin(step: number): void {
    this.#steps++;
    this.stepNumber = step;
    this.#happened = false;
    this.random.begin(step);
  }

  /** True: promises may have to go on. */
  #stepNetwork(): boolean {
    this.#networkStepped = this.network?.step() === true;
    this.#happened ||= this.#networkStepped;
    return this.#networkStepped;
  }

  /** True: promises may have to go on. */
  #stepMachines(): boolean {
    const machine = this.random.pick(this.machines);
    if (machine.step() || this.#networkStepped || this.#anyoneSteps(machine)) {
      this.#happened = true;
      return promises.pending;
    }
    this.#sleep();
    return false;
  }

  #check(step: number): void {
    const { volumes } = this;
    for (let i = 0; i < volumes.length; i++) {
      const { checks, situations, parameters } = volumes[i] as Watched;
      const membersChanged = checks.afterStep(step, this.random, this.#happened);
      if (this.#happened && parameters.clustered) situations.afterStep(membersChanged);
    }
  }

  /**
   * Lets promises go on: all steps of a daemon that is known to wait for several, else one step. To be
   * awaited.
   */
  #settle(): Promise<void> | null {
    promises.pending = false;
    for (const machine of this.machines) if (machine.needsSettling) return this.#settleMachines();
    return null;
  }

  async #settleMachines(): Promise<void> {
    for (const machine of this.machines) {
      const settling = machine.settle();
      if (settling !== null) await settling;
    }
  }

  #anyoneSteps(except: Machine): boolean {
    for (const machine of this.machines) if (machine !== except && machine.step()) return true;
    return false;
  }

  /** Nothing can happen now: time goes on to when something can. */
  #sleep(): void {
    this.#standstill.slept();
    let next = this.nowMs + (this.#awaitsDaemon ? 100 : SLEEP_MS_MAX);
    for (const machine of this.machines) next = Math.min(next, machine.nextMs);
    this.nowMs = Math.max(this.nowMs, next);
  }

  /** A service manager has a daemon there again soon after its end. */
  async #startDaemons(): Promise<void> {
    for (const machine of this.machines) {
      if (machine.daemon !== null) continue;
      const atMs = this.#startsAtMs.get(machine) ?? this.nowMs + this.random.pick(START_MS);
      this.#startsAtMs.set(machine, atMs);
      if (this.nowMs < atMs) continue;
      this.#startsAtMs.delete(machine);
      await machine.startDaemon();
    }
  }

  get #awaitsDaemon(): boolean {
    return this.parameters.isGentle && this.machines.some(({ daemon }) => daemon?.ready !== true);
  }

  /** Mirrors that are not there, or were left suspended, are made and resumed some time later. */
  #keepMirrors(): void {
    for (const { daemon, paused, devices } of this.machines) {
      if (daemon?.ready !== true || paused) continue;
      for (const device of devices) {
        const { kernel } = device;
        if (!kernel.suspended || kernel.isOperated) continue;
        if (this.#steps > 200 && !this.random.chance(0.02)) continue;
        this.#keep(device);
      }
    }
  }

  #keepMirrorsNow(): void {
    for (const { daemon, devices } of this.machines) {
      if (daemon?.ready !== true) continue;
      for (const device of devices)
        if (device.kernel.suspended && !device.kernel.isOperated) this.#keep(device);
    }
  }

  #keep(device: Device): void {
    const { kernel, volume } = device;
    if (volume === this.first && this.growth.isUnderWay) return;
    if (this.#diskFaults?.sharedExchange.isAtWorkOn(volume) === true) return;
    kernel.operate(kernel.live === null && !kernel.hasInactive ? device.create() : kernel.resume());
  }

  /** Equal for equal runs. */
  get digest(): string {
    const legs = this.volumes.flatMap(({ legs: { visible } }) =>
      visible.map((blocks) => blocks.reduce((sum, value) => (sum * 31 + value) % 1e9, 7)),
    );
    return `${(this.#digest >>> 0).toString(16)}-${legs.join('-')}-${this.nowMs.toFixed(3)}`;
  }

  #noteRequest(machine: Machine, { request, seq }: Thread): void {
    this.#digest = Math.imul(this.#digest ^ seq, 0x01000193) + (request?.words[0] ?? 0) + machine.nodeId;
    if (!this.parameters.clustered || request === null || (request.type !== 10 && request.type !== 9)) return;
    const { uuid } = request.log;
    const volume = this.volumes.find(({ parameters }) => parameters.uuid === uuid);
    const device = machine.devices.find((one) => one.volume === volume);
    if (device !== undefined) volume?.situations.marks(device, request.words);
  }

  /** I3: no fault any more; everything is answered, and the legs become equal. */
  async #heal(from: number): Promise<void> {
    this.#options.story?.('no more faults');
    this.#diskFaults?.sharedExchange.end();
    await this.#faults.end();
    const { regionCount } = this.parameters;
    const limit = (HEAL_STEPS_MAX + HEAL_STEPS_PER_REGION * regionCount) * this.machines.length;
    for (let round = 1; round <= limit && this.#failure === null; round++) {
      this.#begin(from + round);
      if (this.#faults.fence !== null) await this.#faults.fence.step();
      this.nowMs += this.random.next() * 2;
      if (this.#stepNetwork()) await this.#settle();
      if (this.#stepMachines()) await this.#settle();
      this.#check(from + round);
      this.growth.step();
      this.#keepMirrorsNow();
      if (round % 64 === 0 && this.#unfinished() === null) {
        for (const { checks } of this.volumes) checks.stateMachines();
        return;
      }
      if (this.#standstill.isDue() || round % OPERATOR_STEPS === 0) this.#operator.operate();
    }
    const left = this.#unfinished();
    if (this.#failure === null && left !== null) throw new SimulationFailure('I3', left);
  }

  #unfinished(): string | null {
    for (const { checks } of this.volumes) {
      const left = checks.unfinished();
      if (left !== null) return left;
    }
    return null;
  }
}
