import { RequestType } from '@dmlog/protocol';
import type { Device } from './device.js';
import { excuse } from './excuses.js';
import { SimulationFailure } from './failure.js';
import type { FaultStage } from './fault-stage.js';
import { FenceDevice } from './fence-device.js';
import type { Machine } from './machine.js';
import type { Mercy } from './mercy.js';
import { FAULTS, type FaultName, REGIONS_PER_BLOCK } from './parameters.js';
import { type Hands, Plot } from './plots.js';
import { damageState, loseState } from './state-faults.js';

/** Faults that may wait until a request is under way: chance alone comes too seldom in the middle of one. */
const LURKING: readonly FaultName[] = ['crash', 'killDaemon', 'killEngine', 'partition', 'pause'];
const LURKS_CHANCE = 0.4;
const RELIEFS: readonly FaultName[] = ['startDaemons', 'startDaemons', 'startEngines', 'unpause', 'heal'];
/** Of a fault, in a run that has a plot: the plot begins with it. */
const PLOT_CHANCE = 0.3;
/** In the place of a request: a write of several blocks is on its way to the log device. */
const SEVERAL_BLOCKS = -1;
const MOMENTS = [
  RequestType.FLUSH,
  RequestType.FLUSH,
  RequestType.SET_REGION_SYNC,
  RequestType.GET_RESYNC_WORK,
  RequestType.RESUME,
  RequestType.POSTSUSPEND,
] as const;

const WITNESS_FAULTS = ['killDaemon', 'crash', null, null] as const;

/**
 * What may go wrong: anything, at any moment between two steps, except for what `excuses.ts` names. These runs
 * have no failover, so only the second leg fails.
 */
export class Faults {
  readonly #world: FaultStage;
  readonly #story: (line: string) => void;
  readonly #names: readonly FaultName[];
  readonly #total: number;
  /** The fault that lies in wait, and for what. */
  #lurking: { readonly name: FaultName; readonly type: number } | null = null;
  #plot: Plot | null = null;
  readonly #mercy: Mercy;
  /** Null: the run has no fencing. */
  readonly fence: FenceDevice | null;

  constructor(world: FaultStage, story: (line: string) => void) {
    this.#world = world;
    this.#mercy = world.mercy;
    this.#story = story;
    const { weights, fencing } = world.parameters;
    const cutPower = (machine: Machine) => this.#crash([machine], world.random.chance(0.5));
    this.fence = fencing === undefined ? null : new FenceDevice(world, fencing, cutPower);
    this.#names = FAULTS.filter((name) => weights[name] > 0);
    this.#total = this.#names.reduce((sum, name) => sum + weights[name], 0);
  }

  /** One fault, drawn by the run's weights. */
  async happen(): Promise<void> {
    const { random, parameters } = this.#world;
    const { plot } = parameters;
    if (plot !== null && this.#plot === null && random.chance(PLOT_CHANCE))
      this.#plot = new Plot(plot, this.#world, this.#hands);
    let left = random.next() * this.#total;
    for (const name of this.#names) {
      left -= parameters.weights[name];
      if (left >= 0) continue;
      if (LURKING.includes(name) && random.chance(LURKS_CHANCE)) {
        const moment = random.pick(MOMENTS);
        this.#lurking = { name, type: name === 'crash' && this.#hasLargeImage ? SEVERAL_BLOCKS : moment };
        return;
      }
      return this.#do(name, this.#victimOf(name, random.pick(this.#world.machines)), false);
    }
  }

  /** The machine that a waiting fault, or a plot, is about to strike. */
  get prey(): Machine | null {
    if (this.#plot?.isDue() === true) return this.#world.machines[0] as Machine;
    if (this.#plot?.isOver === true) this.#plot = null;
    const lurking = this.#lurking;
    if (lurking === null) return null;
    const { type } = lurking;
    for (const machine of this.#world.machines) {
      const { daemon, devices } = machine;
      if (type === SEVERAL_BLOCKS) {
        if (daemon?.writesSeveralBlocks === true) return machine;
      } else for (const { kernel } of devices) if (kernel.isAsking(type)) return machine;
    }
    return null;
  }

  /** Of several blocks: a write of it can be torn. */
  get #hasLargeImage(): boolean {
    const { kind, regionCount } = this.#world.parameters;
    return kind === 'disk' && regionCount > REGIONS_PER_BLOCK;
  }

  /** The fault that lies in wait strikes. */
  async strike(machine: Machine): Promise<void> {
    if (this.#plot?.isDue() === true) return this.#plot.act();
    const lurking = this.#lurking;
    this.#lurking = null;
    if (lurking === null) return;
    this.#world.coverage.saw('fault in the middle of a request');
    return this.#do(lurking.name, machine, true);
  }

  /** The only machine that hears of a lost cache dies before it can tell, or its daemon does. */
  async strikeWitness(machine: Machine): Promise<void> {
    const { random, parameters, coverage } = this.#world;
    const { daemon } = machine;
    machine.isWitness = false;
    const name = random.pick(WITNESS_FAULTS);
    if (name === null || parameters.weights[name] === 0) return;
    await this.#do(name, machine, false);
    if (machine.daemon !== daemon) coverage.saw('witness of a lost cache died');
  }

  /** Who sends a snapshot dies in the middle of it more often than chance has it. */
  #victimOf(name: FaultName, drawn: Machine): Machine {
    if (name !== 'crash' && name !== 'killDaemon' && name !== 'killEngine') return drawn;
    const { sender } = this.#world.situations;
    return this.#world.machines.find((machine) => machine === sender?.machine) ?? drawn;
  }

  /** Mends something that keeps kernels from going on: a service manager starts the daemons again, say. */
  async relieve(): Promise<void> {
    const { random, machines } = this.#world;
    return this.#do(random.pick(RELIEFS), machines[0] as Machine, false);
  }

  /** Everything is mended. */
  async end(): Promise<void> {
    const { network, machines, volumes } = this.#world;
    this.fence?.end();
    for (const { disk, legs } of volumes) {
      if (disk !== null) disk.failing = false;
      legs.failed.fill(false);
      legs.failsFlush.fill(false);
    }
    const dead = this.#world.parameters.keepsDead ? this.#dispensable() : null;
    for (const machine of machines) {
      machine.lossy = 0;
      machine.failsAtHandOver = false;
      machine.slow = false;
      this.#unpause(machine);
      if (machine === dead) continue;
      machine.off = false;
      if (network?.nodeState(machine.nodeId) === 'down') network.restartNode(machine.nodeId);
    }
    this.#partition([]);
    for (const machine of machines) if (machine !== dead) await machine.startDaemon();
  }

  /** A machine that is off and may stay so: the others are a majority. */
  #dispensable(): Machine | null {
    const { machines, coverage } = this.#world;
    const dead = machines.length > 2 ? machines.find(({ off }) => off) : undefined;
    if (dead !== undefined) coverage.saw('machine never back');
    return dead ?? null;
  }

  async #turnOn(machine: Machine): Promise<void> {
    machine.off = false;
    this.#world.network?.restartNode(machine.nodeId);
    await machine.startDaemon();
  }

  /** `alone`: a partition cuts off this machine. */
  async #do(name: FaultName, machine: Machine, alone: boolean): Promise<void> {
    const { world } = { world: this.#world };
    const { random, network, machines, coverage, parameters } = world;
    const { nodeId } = machine;
    const device = this.#deviceOf(machine);
    const { kernel, label } = device;
    const isHeld = world.growth.isAtWorkOn(device);
    const { legs, disk } = device.volume;
    const { handlesErrors } = device.volume.parameters;
    const say = (text: string) => this.#story(`*** node ${nodeId}: ${text}`);
    switch (name) {
      case 'crash':
        if (!this.#mercy.mayDie(machine)) return;
        say('the machine crashes');
        return this.#crash([machine], random.chance(0.3));
      case 'powerCut':
        if (
          parameters.clustered &&
          ((this.#mercy.hasSharedCoreLog && excuse('last-core-member')) ||
            !machines.every((one) => this.#mercy.knowsNothingAlone(one)))
        )
          return;
        say('the power of all machines is cut');
        coverage.saw('power cut of all machines');
        return this.#crash(machines, false);
      case 'killDaemon':
        if (machine.daemon === null || !this.#mercy.mayLoseDaemon(machine)) return;
        return this.#killDaemon(machine);
      case 'startDaemons':
        for (const one of machines) {
          if (one.paused || one.off || one.daemon !== null) continue;
          const found = one.statePaths().filter((path) => path.endsWith('.log'));
          if (found.length > 0) coverage.saw('daemon found its logs again');
          if (found.length > 1 && one.devices.length > 1) coverage.saw('daemon found several logs again');
          await one.startDaemon();
        }
        return;
      case 'damageState':
        return damageState(this.#world, machine, this.#plot?.keeper ?? null);
      case 'killEngine':
        if (network?.nodeState(nodeId) !== 'running' || !this.#mercy.mayLoseDaemon(machine)) return;
        say('the group engine dies');
        coverage.saw('engine death');
        this.#noteDeath(machine);
        return network.killEngine(nodeId, random.chance(0.3));
      case 'startEngines':
        for (const one of machines)
          if (one.off) await this.#turnOn(one);
          else if (network?.nodeState(one.nodeId) === 'down') network.restartNode(one.nodeId);
        return;
      case 'partition':
        if (network === null || machines.length < 2) return;
        this.#story('*** the network falls apart');
        coverage.saw('partition');
        return this.#partition(
          parameters.nodeIds.filter((one) => (alone ? one === nodeId : random.chance(0.5))),
        );
      case 'heal':
        this.#story('*** the network is whole again');
        return this.#partition([]);
      case 'loseToken':
        return network?.loseToken(nodeId);
      case 'pause':
        if (machine.paused || machine.off || network?.nodeState(nodeId) === 'down') return;
        return this.#pause(machine);
      case 'unpause':
        for (const one of machines) this.#unpause(one);
        return;
      case 'clockJump':
        coverage.saw('clock jump');
        return machine.jumpClock(random.pick([1000, 60_000, 3_600_000]));
      case 'lossy':
        machine.lossy = machine.lossy > 0 ? 0 : random.pick([0.02, 0.3]);
        return;
      case 'failLogDisk':
        if (disk === null || (!handlesErrors && excuse('no-handle-errors'))) return;
        disk.failing = !disk.failing;
        this.#story(`*** the log device${label} ${disk.failing ? 'fails' : 'works again'}`);
        if (disk.failing) coverage.saw('log device failed');
        if (disk.failing && machine.devices.length > 1)
          coverage.saw('log device of one of several mirrors failed');
        return;
      case 'failLeg':
        if (!handlesErrors && excuse('no-handle-errors')) return;
        legs.failed[1] = !legs.failed[1];
        this.#story(`*** leg 1${label} ${legs.failed[1] ? 'fails' : 'works again'}`);
        if (legs.failed[1]) coverage.saw('leg failed');
        return;
      case 'reload':
        if (isHeld || kernel.live === null || !kernel.operate(device.reload())) return;
        say(`the operator reloads the table${label}`);
        coverage.saw('table exchanged');
        return;
      case 'suspend':
        if (isHeld || kernel.live === null || kernel.suspended || !kernel.operate(this.#suspend(device)))
          return;
        say(`the operator suspends and resumes${label}`);
        coverage.saw('table suspended and resumed');
        return;
      case 'loadAndClear':
        if (isHeld || kernel.live === null || !kernel.operate(this.#loadAndClear(device))) return;
        say(`the operator loads a table and clears it${label}`);
        coverage.saw('inactive table cleared');
        return;
      case 'remove':
        if (isHeld || kernel.live === null || !this.#mercy.mayLeave(device)) return;
        if (!kernel.operate(kernel.remove(), () => this.#mercy.leaving.delete(device))) return;
        this.#mercy.leaving.add(device);
        say(`the operator removes the mirror${label}`);
        coverage.saw('mirror removed');
        return;
      case 'slowLegs':
        machine.slow = !machine.slow;
        if (machine.slow) coverage.saw('slow legs');
        return;
      case 'status':
        kernel.operate(kernel.status());
        return;
    }
  }

  /** These nodes on one side, the others on the other. */
  #partition(side: readonly number[]): void {
    const { network, situations } = this.#world;
    network?.partition([side]);
    situations.partitioned(side);
  }

  /** A daemon gives its place to another process: no fault, but it may meet any. */
  async handOver(machine: Machine): Promise<void> {
    const { parameters } = this.#world;
    machine.isToHandOver = false;
    if (machine.paused || (parameters.clustered && !this.#mercy.othersKnow(machine))) return;
    this.#story(`*** node ${machine.nodeId}: the daemon is to hand over its place`);
    await machine.handOver();
  }

  /** Which of the machine's mirrors an operator, or a failing disk, is at work on. */
  #deviceOf({ devices, first }: Machine): Device {
    return devices.length > 1 ? this.#world.random.pick(devices) : first;
  }

  *#suspend({ kernel }: Device) {
    yield* kernel.suspend(true);
    yield this.#world.random.pick([1, 500, 5000]);
    return yield* kernel.resume();
  }

  *#loadAndClear({ kernel, table }: Device) {
    const error = yield* kernel.load(table);
    if (error !== 0) return error;
    yield this.#world.random.pick([1, 500]);
    return yield* kernel.clear();
  }

  /** Machines die at the same time, and come back with their daemons; later, if they stay off. */
  async #crash(machines: readonly Machine[], stayOff: boolean): Promise<void> {
    const { network, volumes, random, coverage, parameters } = this.#world;
    for (const machine of machines) {
      for (const device of machine.devices) this.#mercy.leaving.delete(device);
      coverage.saw('machine crash');
      this.#noteDeath(machine);
      machine.crash();
      if (network?.nodeState(machine.nodeId) === 'paused') network.resumeNode(machine.nodeId);
      network?.crashNode(machine.nodeId);
    }
    const isWithLegs = machines.length === parameters.nodeIds.length && random.chance(0.7);
    for (const { legs, disk, checks } of volumes) {
      if (isWithLegs && legs.cutPower(() => random.chance(0.5)))
        coverage.saw('legs lost what was not flushed');
      for (const region of legs.suspects) {
        if (disk === null || !legs.differ(region) || !disk.isClean(region)) continue;
        if (checks.mayBeUnknown(region)) continue;
        const what = `region ${region} differs between the legs after a crash, and is clean on the log device`;
        throw new SimulationFailure('I1', what, { region });
      }
    }
    for (const machine of machines) {
      machine.off = stayOff;
      if (!stayOff) await this.#turnOn(machine);
    }
  }

  #pause(machine: Machine): void {
    this.#story(`*** node ${machine.nodeId}: the machine stands still`);
    this.#world.coverage.saw('machine paused');
    machine.paused = true;
    this.#world.network?.pauseNode(machine.nodeId);
  }

  #killDaemon(machine: Machine): void {
    this.#story(`*** node ${machine.nodeId}: the daemon dies`);
    this.#world.coverage.saw('daemon death');
    this.#noteDeath(machine);
    machine.killDaemon();
  }

  #unpause(machine: Machine): void {
    if (!machine.paused) return;
    machine.paused = false;
    this.#world.network?.resumeNode(machine.nodeId);
  }

  #noteDeath({ devices }: Machine): void {
    for (const device of devices) this.#mercy.volumeOf(device).situations.death(device);
  }

  get #hands(): Hands {
    return {
      mayLoseDaemon: (machine) => this.#mercy.mayLoseDaemon(machine),
      mayDie: (machine) => this.#mercy.mayDie(machine),
      pause: (machine) => this.#pause(machine),
      unpause: (machine) => this.#unpause(machine),
      killDaemon: (machine) => this.#killDaemon(machine),
      loseState: (machine) => {
        for (const path of machine.statePaths())
          if (path.endsWith('.log')) loseState(this.#world, machine, path);
      },
      crash: (machine) => {
        this.#story(`*** node ${machine.nodeId}: the machine crashes`);
        return this.#crash([machine], true);
      },
    };
  }
}
