import type { Replica } from '@dmlog/cluster';
import { Presence } from '@dmlog/cluster/internal';
import type { DirtyLog } from '@dmlog/log';
import type { Device } from './device.js';
import { excuse } from './excuses.js';
import { SimulationFailure } from './failure.js';
import type { LogDisk } from './log-disk.js';

/**
 * I5, in runs where daemons die and are back at once, and nothing else goes wrong: a region that was in sync
 * stays in sync. Otherwise a region would be copied for nothing, or a table reloaded.
 */
export class Constancy {
  readonly #devices: readonly Device[];
  readonly #logsOf: (device: Device) => readonly DirtyLog[];
  readonly #replicasOf: (device: Device) => readonly Replica[];
  /** Once all of them were live at the same time, with everything in sync, and no reload due. */
  #isReached = false;
  readonly #image: LogDisk | null;
  /** What was dirty on the image while no daemon had a state. Empty once all have one again. */
  readonly #dirtyWhileAway = new Set<number>();

  constructor(
    devices: readonly Device[],
    logsOf: (device: Device) => readonly DirtyLog[],
    replicasOf: (device: Device) => readonly Replica[],
    image: LogDisk | null,
  ) {
    this.#image = image;
    this.#devices = devices;
    this.#logsOf = logsOf;
    this.#replicasOf = replicasOf;
  }

  get isReached(): boolean {
    return this.#isReached;
  }

  look(clustered: boolean): void {
    if (!this.#isReached) {
      this.#isReached = this.#devices.every((device) => this.#isWhole(device));
      return;
    }
    if (clustered) this.#countMembers();
    for (const device of this.#devices) {
      if (!this.#isReached) return;
      const lost = clustered ? this.#lostByGroup(device) : this.#lostHere(device);
      if (lost !== null && this.#goesOnAlone(device)) this.#isReached = false;
      else if (lost !== null) throw new SimulationFailure('I5', lost, { node: device.nodeId });
    }
  }

  #countMembers(): void {
    const isMember = (device: Device): boolean =>
      this.#replicasOf(device).some(({ state }) => state !== null);
    const { length } = this.#devices.filter(isMember);
    if (length === this.#devices.length) this.#dirtyWhileAway.clear();
    if (length > 0 || this.#image === null) return;
    for (let region = 0; region < this.#image.regionCount; region++)
      if (!this.#image.isClean(region)) this.#dirtyWhileAway.add(region);
  }

  /** An absent node may have continued while all others were away. So the clears that the image lacks come into doubt. */
  #goesOnAlone(device: Device): boolean {
    const isExplained = ({ state }: Replica): boolean => {
      if (state === null) return true;
      const { regionCount, inSync, suspect, nodes } = state;
      const lost = Array.from({ length: regionCount }, (_, r) => r).filter(
        (r) => !inSync.get(r) || suspect.get(r),
      );
      return (
        [...nodes.values()].some(({ presence }) => presence === Presence.ABSENT) &&
        lost.length > 0 &&
        lost.every((region) => this.#dirtyWhileAway.has(region))
      );
    };
    return (
      this.#dirtyWhileAway.size > 0 &&
      this.#replicasOf(device).every(isExplained) &&
      excuse('unwritten-clear')
    );
  }

  #isWhole(device: Device): boolean {
    if (device.kernel.live === null || device.kernel.suspended) return false;
    // What a node has recovered it may not have told yet: the group's opinion counts.
    for (const { state } of this.#replicasOf(device))
      if (state === null || state.inSyncCount < state.regionCount || state.needReload.size > 0) return false;
    return this.#logsOf(device).some((log) => {
      const { state, inSyncCount, regionCount } = log.summary();
      return state === 'live' && inSyncCount === regionCount;
    });
  }

  #lostHere(device: Device): string | null {
    for (const log of this.#logsOf(device)) {
      const { state, inSyncCount, regionCount } = log.summary();
      if (state === 'live' && inSyncCount < regionCount)
        return `${regionCount - inSyncCount} regions are in sync no more, as a daemon died`;
    }
    return null;
  }

  #lostByGroup(device: Device): string | null {
    for (const { state } of this.#replicasOf(device)) {
      if (state === null) continue;
      const lost = state.regionCount - state.inSyncCount;
      if (lost > 0) return `${lost} regions are in sync no more, as daemons died`;
      if (state.needReload.size > 0)
        return `nodes ${[...state.needReload]} have to be reloaded, as daemons died`;
    }
    return null;
  }
}
