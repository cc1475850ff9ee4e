import type { Device } from './device.js';
import type { DiskFaultParameters } from './disk-parameters.js';
import type { FaultStage } from './fault-stage.js';
import { Random } from './random.js';
import { SharedExchange } from './shared-exchange.js';
import type { Watched } from './watched.js';

/** So that a step draws here something else than there. */
const SEED = 0x1e95;

/**
 * What happens to the disks of mirrors whose log is on a device, besides `Faults`. These faults draw chance
 * from streams of their own, so runs without them are as they would be if there were none. The first leg is
 * never struck, as all others are copied from it.
 *
 * - File systems flush (fsync). Now and then a leg fails a flush, theirs or the daemon's, and loses what it
 *   had in its cache. The next flush succeeds.
 * - A leg of a local mirror is exchanged for an empty disk: in its old place, between two tables, or while
 *   there is no mirror. For clusters see {@link SharedExchange}.
 */
export class DiskFaults {
  readonly sharedExchange: SharedExchange;
  readonly #world: FaultStage;
  readonly #random: Random;
  readonly #parameters: DiskFaultParameters;
  readonly #volumes: readonly Watched[];

  constructor(world: FaultStage, seed: number, parameters: DiskFaultParameters) {
    this.#world = world;
    this.#parameters = parameters;
    this.#random = new Random(seed ^ SEED, 0);
    for (const machine of world.machines) machine.failsAtHandOver = world.parameters.handOverRate > 0;
    this.#volumes = world.volumes.filter(({ disk }) => disk !== null);
    this.sharedExchange = new SharedExchange(world, this.#random);
    for (const [i, { legs }] of this.#volumes.entries()) {
      legs.survives = () => this.#random.chance(0.5);
      if (parameters.haveIdentities)
        for (const leg of [0, 1]) legs.identities[leg] = (2 * i + leg + 1).toString(16).padStart(32, '0');
    }
  }

  /** To be called once a step. */
  step(step: number): void {
    const { flushRate, lossRate, exchangeRate } = this.#parameters;
    const random = this.#random;
    random.begin(step);
    if (random.chance(flushRate)) this.#flush(random.pick(this.#volumes));
    if (random.chance(lossRate)) this.#failFlush(random.pick(this.#volumes));
    if (random.chance(exchangeRate)) this.#exchange(random.pick(this.#volumes));
    this.sharedExchange.step();
  }

  #flush({ devices }: Watched): void {
    const device = this.#random.pick(devices);
    const { kernel, paused } = device;
    if (!paused && !kernel.suspended && kernel.live !== null) device.flush();
  }

  #failFlush({ legs, parameters }: Watched): void {
    if (legs.failsFlush[1]) return;
    legs.failsFlush[1] = true;
    this.#world.tell(
      `*** leg 1 of ${parameters.uuid} will fail its next flush, and lose what it has in its cache`,
    );
  }

  #exchange(volume: Watched): void {
    if (volume.parameters.clustered) return this.sharedExchange.begin(volume);
    const { newLeg } = volume.checks;
    const device = volume.devices[0] as Device;
    const { kernel, paused } = device;
    const { growth, coverage } = this.#world;
    if (paused || kernel.live === null || kernel.suspended || growth.isAtWorkOn(device)) return;
    const isRemoved = this.#random.chance(0.5);
    const how = isRemoved ? newLeg.betweenMirrors(device) : newLeg.betweenTables(device);
    if (!kernel.operate(how)) return;
    this.#world.tell(
      `*** node ${device.nodeId}: leg 1${device.label} is exchanged for an empty disk ${isRemoved ? 'while there is no mirror' : 'between two tables'}`,
    );
    coverage.saw('leg exchanged for an empty one');
  }
}
