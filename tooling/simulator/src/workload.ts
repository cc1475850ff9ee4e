import type { Device } from './device.js';
import type { Random } from './random.js';
import type { World } from './world.js';

/**
 * A busy file system: it keeps many reads and writes of many regions under way, so that the kernel's lists of
 * marks and clears get long. In between it has little to do for a while, and clears come to their end.
 */
export interface Rush {
  /** Reads and writes that are under way on a device at most. */
  readonly depth: number;
  /**
   * All at once, and the next when they have ended, as writeback does; else one follows when another has
   * ended.
   */
  readonly inWaves: boolean;
  readonly writeShare: number;
  /**
   * Chance that, after a question that was answered at once, or a read that has ended, the next one comes
   * before anything else happens: they take microseconds, and change nothing. A step ends at the latest with
   * what does change something, so that all is checked that is checked otherwise.
   */
  readonly haste: number;
  /** So many steps of rush come before so many others. */
  readonly busySteps: number;
  readonly idleSteps: number;
}

/** Chance that the file system looks, in a step of a rush, whether it can go on. */
const RUSH_CHANCE = 0.5;
/** Of a single read or write, that it is a write. */
const WRITE_SHARE = 0.7;
/** Of the writes, so many are sequential where the daemons mark ahead. */
const SEQUENCE_SHARE = 0.9;
/**
 * Regions in a rush, where the mirror has so many: more than the kernel puts into one request
 * (MAX_FLUSH_GROUP_COUNT, 32).
 */
const REGIONS_MAX = 96;

export function drawRush(random: Random): Rush | null {
  if (random.chance(0.2)) return null;
  return {
    depth: random.pick([4, 32, 96, 96]),
    inWaves: random.chance(0.3),
    writeShare: random.pick([0.1, 0.2, 0.5, 0.9]),
    haste: random.pick([0, 0.9, 0.98, 0.98]),
    busySteps: random.pick([500, 1000, 4000]),
    idleSteps: random.pick([0, 50, 300]),
  };
}

/**
 * Regions that a rush comes to: the last ones of the mirror, which on a large log lie in two blocks of its
 * image.
 */
export function regionsOfRush(regionCount: number): number[] {
  const count = Math.min(regionCount, REGIONS_MAX);
  return Array.from({ length: count }, (_, i) => regionCount - count + i);
}

/** Who writes and reads, and when. */
export class Workload {
  readonly #world: World;
  /** Where each device's sequential writer stands among the hot regions. */
  readonly #places = new Map<Device, number>();

  constructor(world: World) {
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
