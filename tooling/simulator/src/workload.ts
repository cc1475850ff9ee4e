import type { Device } from './device.js';
import type { Rush } from './rush.js';
import type { Stage } from './stage.js';

/** Chance that the file system looks, in a step of a rush, whether it can go on. */
const RUSH_CHANCE = 0.5;
/** Of a single read or write, that it is a write. */
const WRITE_SHARE = 0.7;
/** Of the writes, so many are sequential where the daemons mark ahead. */
const SEQUENCE_SHARE = 0.9;
/** Who writes and reads, and when. */
export class Workload {
  readonly #world: Stage;
  /** Where each device's sequential writer stands among the hot regions. */
  readonly #places = new Map<Device, number>();

  constructor(world: Stage) {
    this.#world = world;
  }

  /** To be called once a step. */
  step(step: number): void {
    const { random, parameters } = this.#world;
    const { rush, load } = parameters;
    if (rush !== null && step % (rush.busySteps + rush.idleSteps) < rush.busySteps) {
      if (random.chance(RUSH_CHANCE)) this.#rush(rush);
    } else if (random.chance(load)) this.#submit(this.#pickDevice(), WRITE_SHARE);
  }

  #rush({ depth, inWaves, writeShare }: Rush): void {
    const device = this.#pickDevice();
    const { underWay } = device;
    if (underWay >= depth || (inWaves && underWay > 0)) return;
    const count = inWaves ? depth : 1 + this.#world.random.below(depth - underWay);
    for (let i = 0; i < count; i++) this.#submit(device, writeShare);
  }

  #pickDevice(): Device {
    const { random, machines } = this.#world;
    const { devices, first } = random.pick(machines);
    return devices.length > 1 ? random.pick(devices) : first;
  }

  #nextOf(device: Device, regions: readonly number[]): number {
    const place =
      ((this.#places.get(device) ?? this.#world.random.below(regions.length)) + 1) % regions.length;
    this.#places.set(device, place);
    return regions[place] as number;
  }

  /** Writes or reads, if that is possible. */
  #submit(device: Device, writeShare: number): void {
    const { random, parameters } = this.#world;
    const { kernel, volume, paused } = device;
    if (paused || kernel.suspended || kernel.live === null) return;
    const { hotRegions } = volume.parameters;
    const inSequence = parameters.markAheadBytes > 0 && random.chance(SEQUENCE_SHARE * writeShare);
    const region = inSequence ? this.#nextOf(device, hotRegions) : random.pick(hotRegions);
    if (region >= Math.min(volume.regionsInUse, kernel.live.log.regionCount)) return;
    if (
      inSequence ||
      random.chance(parameters.markAheadBytes > 0 ? (1 - SEQUENCE_SHARE) * writeShare : writeShare)
    ) {
      if (!volume.legs.busy.has(region)) device.submit(region, true);
    } else device.submit(region, false);
  }
}
