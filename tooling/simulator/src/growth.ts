import type { Device } from './device.js';
import { SimulationFailure } from './failure.js';
import type { Mercy } from './mercy.js';
import type { Stage } from './stage.js';
import type { Watched } from './watched.js';

type GrowthStage = Stage & { readonly mercy: Mercy };

/**
 * `drain`: no program reads or writes what is to be cut off. `load`: every node has the new table. `suspend`:
 * every node is suspended. `resume`: the next node to be resumed gets the new table. `undo`: back to the old
 * one everywhere.
 */
type Phase = 'none' | 'drain' | 'load' | 'suspend' | 'undo';

/** After so many steps without progress the operator gives it up. */
const PATIENCE_STEPS = 4000;

/**
 * An operator gives a mirror another length. On one machine tables are exchanged. In a cluster every node
 * gets the new table beside the old one, then all are suspended, and only then any is resumed
 * (docs/operating/mirrors.md). A node that is out of reach may still be writing, so nothing is done without
 * it.
 */
export class Growth {
  readonly #world: GrowthStage;
  readonly #volume: Watched;
  #phase: Phase = 'none';
  #target = 0;
  #waited = 0;

  constructor(world: GrowthStage, volume: Watched) {
    this.#world = world;
    this.#volume = volume;
  }

  /** While it is, mirrors that are suspended or gone are left as they are. */
  get isUnderWay(): boolean {
    return this.#phase === 'load' || this.#phase === 'suspend' || this.#phase === 'undo';
  }

  /** Other operators wait: a table that they clear now might be the one that is to be resumed. */
  isAtWorkOn(device: Device): boolean {
    if (device.volume !== this.#volume) return false;
    return this.isUnderWay || device.kernel.inactiveRegions === this.#volume.regionCount;
  }

  begin(regionCount: number): void {
    const volume = this.#volume;
    if (this.#phase !== 'none' || regionCount === volume.regionCount || !this.#isThrough) return;
    this.#story(`the operator makes the mirror ${regionCount} regions long`);
    this.#target = regionCount;
    this.#waited = 0;
    volume.regionsInUse = Math.min(volume.regionCount, regionCount);
    this.#phase = 'drain';
  }

  /**
   * All nodes and the image have the length that was given last. If the image still spoke of regions that
   * were cut off, that would be believed of the regions that take their place.
   */
  get #isThrough(): boolean {
    const { devices, disk, regionCount } = this.#volume;
    if (disk !== null && disk.regionCount > regionCount) return false;
    return devices.every(({ kernel, off }) => {
      if (off || (kernel.live === null && !kernel.hasInactive)) return !kernel.isOperated;
      return kernel.live?.log.regionCount === regionCount && !kernel.isOperated;
    });
  }

  /** To be called once a step. */
  step(): void {
    switch (this.#phase) {
      case 'none':
        return;
      case 'drain':
        if (this.#volume.devices.some((device) => device.isUsedBehind(this.#target))) return this.#wait();
        return this.#prepare();
      case 'load':
        return this.#load();
      case 'suspend':
        return this.#suspend();
      case 'undo':
        return this.#undo();
    }
  }

  #prepare(): void {
    const { legs, regionCount, parameters, devices } = this.#volume;
    if (this.#target > regionCount) legs.renew(regionCount, this.#target);
    if (devices.some(({ copying }) => copying >= 0))
      this.#world.coverage.saw('length changed with recovery under way');
    if (parameters.clustered) {
      this.#phase = 'load';
      return;
    }
    this.#phase = 'none';
    const [device] = devices as [Device];
    this.#decided();
    // A mirror that is not there is made with its new length.
    if (device.kernel.live !== null) device.kernel.operate(this.#exchange(device));
  }

  /** From now on every table is made with the new length. */
  #decided(): void {
    const { coverage } = this.#world;
    const volume = this.#volume;
    coverage.saw(this.#target > volume.regionCount ? 'mirror grown' : 'mirror cut');
    volume.regionCount = this.#target;
    volume.regionsInUse = this.#target;
  }

  *#exchange(device: Device) {
    const { kernel } = device;
    const { disk, checks, parameters } = this.#volume;
    const error = yield* kernel.load(device.tableOf(this.#target));
    if (error !== 0) return error;
    yield* kernel.suspend(true);
    const regions = Math.min(this.#target, disk?.regionCount ?? 0);
    let clean = 0;
    for (let region = 0; region < regions; region++) if (disk?.isClean(region) === true) clean++;
    const result = yield* kernel.resume();
    const log = checks.logsOf(device).find(({ state }) => state === 'live');
    if (disk === null || disk.failing || log === undefined || parameters.logType.includes('sync'))
      return result;
    const { inSyncCount } = log.summary();
    if (inSyncCount < clean) {
      const what = `${clean} regions were clean before the mirror got another length, and ${inSyncCount} are in sync after that`;
      throw new SimulationFailure('I3', what, { node: device.nodeId });
    }
    return result;
  }

  #load(): void {
    let done = true;
    for (const device of this.#volume.devices) {
      const { kernel } = device;
      if (device.off || kernel.live === null || kernel.inactiveRegions === this.#target) continue;
      done = false;
      if (!device.paused) kernel.operate(kernel.load(device.tableOf(this.#target)));
    }
    if (done) this.#phase = 'suspend';
    else this.#wait();
  }

  #suspend(): void {
    let done = true;
    for (const device of this.#volume.devices) {
      const { kernel } = device;
      if (device.off || (kernel.live === null && !kernel.isOperated)) continue;
      if (kernel.suspended && !kernel.isOperated && kernel.inactiveRegions === this.#target) continue;
      done = false;
      if (kernel.inactiveRegions !== this.#target) this.#phase = 'load';
      else if (!device.paused && !kernel.suspended && this.#mayLeave(device)) this.#leave(device);
    }
    if (!done) return this.#wait();
    this.#story('all nodes are suspended: the new tables are resumed');
    this.#decided();
    this.#phase = 'none';
  }

  /** The last node that takes part in a core log knows things that a kernel out of reach does not. */
  #mayLeave(device: Device): boolean {
    const { parameters, devices, checks } = this.#volume;
    if (parameters.kind === 'disk') return true;
    const others = devices.filter((one) => one !== device && !one.kernel.suspended);
    return others.length === 0 || others.some((one) => !one.paused && checks.isOperational(one));
  }

  #leave(device: Device): void {
    const { leaving } = this.#world.mercy;
    if (device.kernel.operate(device.kernel.suspend(true), () => leaving.delete(device))) leaving.add(device);
  }

  #wait(): void {
    if (++this.#waited < PATIENCE_STEPS) return;
    this.#world.coverage.saw('another length given up');
    this.#story('the operator gives that up');
    this.#phase = this.#phase === 'drain' ? 'none' : 'undo';
    this.#volume.regionsInUse = this.#volume.regionCount;
  }

  #undo(): void {
    let done = true;
    for (const device of this.#volume.devices) {
      const { kernel } = device;
      if (kernel.inactiveRegions !== this.#target) continue;
      done = false;
      if (!device.paused) kernel.operate(kernel.clear());
    }
    if (done) this.#phase = 'none';
  }

  #story(text: string): void {
    this.#world.tell(`*** ${text}`);
  }
}
