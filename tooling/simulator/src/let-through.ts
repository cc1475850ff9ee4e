import type { Member } from '@dmlog/cluster';
import type { Coverage } from './coverage.js';
import type { Device } from './device.js';
import type { Legs } from './legs.js';

/**
 * Writes to one leg of a region while other nodes may read either leg. docs/concepts/guarantees.md says
 * why they cannot be held back:
 *
 * - A kernel saw a leg fail and was resumed with the table it had. It waits until the nodes that read either
 *   leg were reloaded, but not for ever if it is being suspended.
 * - A kernel was told before that all regions below are in sync (`in_sync_hint`), and does not ask there
 *   whether it has to wait. Others read either leg only as long as they have the region marked.
 */
export class LetThrough {
  readonly #legs: Legs;
  readonly #coverage: Coverage;
  readonly #newest: () => readonly Member[];
  readonly #suspending = new Set<number>();
  readonly #unasked = new Set<number>();

  /** `newest`: the members that agreed last. */
  constructor(legs: Legs, coverage: Coverage, newest: () => readonly Member[]) {
    this.#legs = legs;
    this.#coverage = coverage;
    this.#newest = newest;
  }

  /** Data of the machine has reached a leg. */
  note({ kernel, nodeId }: Device, region: number): void {
    const { live } = kernel;
    if (live === null || live.opinion(region) !== false) return;
    const isUnasked = region < live.log.inSyncHint;
    if (!live.suspending && !isUnasked) return;
    for (const { state } of this.#newest()) {
      if (state === null || region >= state.regionCount) continue;
      if (![...state.needReload].some((one) => one !== nodeId)) continue;
      if (live.suspending && state.suspect.get(region)) this.#suspending.add(region);
      if (isUnasked && state.givenUp.get(region)) this.#unasked.add(region);
    }
  }

  /** The machine was to be reloaded before such a write. */
  mayMiss(machine: Device, region: number): boolean {
    const isUnasked = this.#unasked.has(region) && machine.kernel.live?.opinion(region) === true;
    if (!isUnasked && !this.#suspending.has(region)) return false;
    if (!this.#legs.differ(region)) {
      this.#suspending.delete(region);
      this.#unasked.delete(region);
      return false;
    }
    if (!this.#newest().some(({ state }) => state?.needReload.has(machine.nodeId) === true)) return false;
    this.#coverage.saw(
      isUnasked
        ? 'returned kernel may miss what others wrote on one leg'
        : 'write let through for a suspend while others read either leg',
    );
    return true;
  }
}
