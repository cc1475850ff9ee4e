import type { Device } from './device.js';
import type { FaultStage } from './fault-stage.js';
import type { Random } from './random.js';
import { loseState } from './state-faults.js';
import type { Watched } from './watched.js';

/** The operator gives up after this many steps. */
const STEPS_MAX = 4000;

/**
 * An operator exchanges a leg of a clustered mirror by hand: removes the mirror on all nodes, puts in an empty
 * disk, and creates the mirror again. In half of the cases the first node's daemon dies between the load and
 * the resume, and loses its state. That node then founds the log by a reconnect.
 */
export class SharedExchange {
  readonly #world: FaultStage;
  readonly #random: Random;
  #work: { readonly volume: Watched; readonly steps: Generator<void>; stepsLeft: number } | null = null;

  constructor(world: FaultStage, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  /** No other actor creates this mirror meanwhile. */
  isAtWorkOn(volume: Device['volume']): boolean {
    return this.#work?.volume === volume;
  }

  begin(volume: Watched): void {
    this.#work ??= { volume, steps: this.#exchange(volume), stepsLeft: STEPS_MAX };
  }

  /** Call it once a step. */
  step(): void {
    const work = this.#work;
    if (work === null) return;
    const isResized = work.volume.devices.some((device) => this.#world.growth.isAtWorkOn(device));
    if (isResized || work.stepsLeft-- === 0 || work.steps.next().done === true) this.end();
  }

  end(): void {
    this.#work = null;
  }

  *#exchange({ devices, checks, parameters }: Watched): Generator<void> {
    const world = this.#world;
    while (devices.filter((device) => !this.#remove(device)).length > 0) yield;
    world.tell(`*** leg 1 of ${parameters.uuid} is exchanged for an empty disk while no node has the mirror`);
    world.coverage.saw('shared leg exchanged for an empty one');
    checks.newLeg.withoutMirror();
    const first = this.#random.pick(devices);
    const { kernel, machine, paused } = first;
    if (paused || machine.daemon?.ready !== true || this.#random.chance(0.5)) return;
    kernel.operate(kernel.load(first.table));
    while (first.kernel.isOperated) yield;
    yield* this.#loseDaemon(first);
  }

  /** True once the node has no table of the mirror. */
  #remove(device: Device): boolean {
    const { kernel, paused } = device;
    const { leaving } = this.#world.mercy;
    if (kernel.isOperated) return false;
    if (kernel.live === null && !kernel.hasInactive) return true;
    if (!paused && kernel.operate(kernel.remove(), () => leaving.delete(device))) leaving.add(device);
    return false;
  }

  *#loseDaemon(device: Device): Generator<void> {
    const world = this.#world;
    const machine = world.machines.find((one) => one === device.machine);
    if (machine?.daemon == null || !device.kernel.hasInactive || !world.mercy.mayLoseDaemon(machine, device))
      return;
    world.tell(`*** node ${device.nodeId}: the daemon dies before the RESUME`);
    machine.killDaemon();
    machine.knowledgeLost = true;
    for (const path of machine.statePaths()) if (path.endsWith('.log')) loseState(world, machine, path);
    while (machine.daemon?.ready !== true || device.paused) yield;
    if (!device.kernel.hasInactive || !device.kernel.operate(device.kernel.resume())) return;
    world.coverage.saw('reconnect with an exchanged shared leg');
    while (device.kernel.isOperated) yield;
  }
}
