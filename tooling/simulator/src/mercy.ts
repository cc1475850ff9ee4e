import type { Device } from './device.js';
import { excuse } from './excuses.js';
import type { Machine } from './machine.js';
import type { Stage } from './stage.js';
import type { Watched } from './watched.js';

/** Machines that the faults spare: nothing survives the loss of what only one machine knows. */
export class Mercy {
  /** Mirrors that are being removed from a machine. */
  readonly leaving = new Set<Device>();
  readonly #world: Stage;

  constructor(world: Stage) {
    this.#world = world;
  }

  /** Somebody else knows what is known here, or nothing is that a disk does not know. */
  mayDie(machine: Machine): boolean {
    if (!this.#world.parameters.clustered) return true;
    return this.othersKnow(machine) && this.knowsNothingAlone(machine);
  }

  /**
   * A core log goes with the last member that serves it. Kernels whose daemons are gone could be told nothing
   * then.
   */
  mayLeave(device: Device): boolean {
    const { parameters } = device.volume;
    if (!parameters.clustered || parameters.kind === 'disk') return true;
    const volume = this.volumeOf(device);
    return (
      volume.devices.every((one) => one === device || one.kernel.live === null) ||
      this.#othersKnowOf(volume, device.machine)
    );
  }

  get hasSharedCoreLog(): boolean {
    return this.#world.volumes.some(({ parameters }) => parameters.clustered && parameters.kind === 'core');
  }

  volumeOf({ volume }: Device): Watched {
    return this.#world.volumes.find((one) => one === volume) as Watched;
  }

  knowsNothingAlone({ devices }: Machine): boolean {
    return devices.every((device) => this.volumeOf(device).checks.outcasts?.mayDie(device) !== false);
  }

  /**
   * A daemon does not die between a kernel's reconnect and the RESUME that follows, and stay away for 15 s.
   * The kernel would take that failure for the answer to its question, and write a region that is in sync on
   * one leg (docs/concepts/guarantees.md).
   *
   * @param unused a mirror that no node has begun, so there is nothing to know of it.
   */
  mayLoseDaemon(machine: Machine, unused?: Device): boolean {
    const { parameters, machines } = this.#world;
    if (machine.kernelShared.wide.reconnecting > 0 && excuse('reconnect-death')) return false;
    return !parameters.clustered || machines.length === 1 || this.othersKnow(machine, unused);
  }

  /** Of every clustered log that the machine serves. */
  othersKnow(machine: Machine, unused?: Device): boolean {
    return machine.devices.every(
      (device) =>
        device === unused ||
        !device.volume.parameters.clustered ||
        this.#othersKnowOf(this.volumeOf(device), machine),
    );
  }

  #othersKnowOf({ devices, checks, parameters }: Watched, machine: Device['machine']): boolean {
    // One that the others have gone on without does not know that yet, nor what they know.
    const isUp = (one: Device) =>
      !one.paused &&
      !this.leaving.has(one) &&
      checks.isOperational(one) &&
      checks.outcasts?.isBehind(one) !== true;
    const up = devices.filter(isUp);
    if (up.length > 1 && up.some((one) => one.machine === machine)) return true;
    return !excuse(parameters.kind === 'core' ? 'last-core-member' : 'last-disk-member');
  }
}
