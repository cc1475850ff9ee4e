import type { Member } from '@dmlog/cluster';
import type { Coverage } from './coverage.js';
import type { Device } from './device.js';
import { BLOCKS, type Legs } from './legs.js';

export interface MissedWritesInit {
  readonly legs: Legs;
  readonly coverage: Coverage;
  readonly machines: () => readonly Device[];
  readonly membersOf: (machine: Device) => readonly Member[];
  /** Members of the ring that was agreed on last. */
  readonly newest: () => readonly Member[];
}

/**
 * Writes of others that a machine may miss after it was taken for dead: its kernel reads either leg of a
 * region that they have written on one. docs/concepts/guarantees.md says when that happens.
 */
export class MissedWrites {
  readonly #init: MissedWritesInit;
  /**
   * Machines that came back with regions in their region hash: which, and what had been acknowledged of them
   * by then.
   */
  readonly #heldAtReturn = new Map<Device, ReadonlyMap<number, Float64Array>>();

  /** Machines that came back when no node was left that knew what had happened meanwhile. */
  readonly #cameBackAlone = new Set<Device>();

  constructor(init: MissedWritesInit) {
    this.#init = init;
  }

  /** The machine takes part again. */
  cameBack(machine: Device): void {
    this.#heldAtReturn.set(machine, this.#heldBy(machine));
    if (this.#init.membersOf(machine).some(({ state }) => state?.clean.count === 0))
      this.#cameBackAlone.add(machine);
    else this.#cameBackAlone.delete(machine);
  }

  #heldBy({ kernel }: Device): ReadonlyMap<number, Float64Array> {
    const held = new Map<number, Float64Array>();
    for (const region of kernel.live?.hash.regions.keys() ?? [])
      if (kernel.live?.opinion(region) === true)
        held.set(region, this.#init.legs.acknowledged.slice(region * BLOCKS, (region + 1) * BLOCKS));
    return held;
  }

  /**
   * The machine came back in the middle of a write to a region that others had given up and written on one
   * leg meanwhile. Until that write has ended its reads go to either leg (docs/concepts/guarantees.md). What
   * others write after it is back it does not miss.
   */
  may(machine: Device, region: number): boolean {
    if (this.#isStranger(machine, region) || this.#hasNotHeard(machine, region)) return true;
    if (this.#isToClear(machine, region)) return true;
    if (this.#isDoubtful(machine, region)) return true;
    const known = this.#heldAtReturn.get(machine)?.get(region);
    if (known === undefined) return false;
    if (machine.kernel.live?.opinion(region) !== true && !machine.writesLegs) return false;
    const isGivenUp = ({ state }: Member) =>
      state !== null && region < state.regionCount && state.givenUp.get(region);
    if (!this.#init.newest().some(isGivenUp)) return false;
    const { acknowledged } = this.#init.legs;
    for (let i = 0; i < BLOCKS; i++) {
      const block = region * BLOCKS + i;
      const newest = acknowledged[block] as number;
      const isWhole = [0, 1].every((leg) => this.#init.legs.read(leg, block) >= newest);
      if (!isWhole && newest > (known[i] as number)) return false;
    }
    this.#init.coverage.saw('returned kernel may miss what others wrote on one leg');
    return true;
  }

  /**
   * Others have given the region up, and the machine's daemon is about to hear of that. Or its kernel is
   * being suspended, and the last reads go with a write that was let go to both legs.
   */
  #hasNotHeard(machine: Device, region: number): boolean {
    const isGivenUp = ({ state }: Member) =>
      state !== null && region < state.regionCount && state.givenUp.get(region);
    const knows = this.#init.membersOf(machine).some(isGivenUp) && machine.kernel.live?.suspending !== true;
    if (knows || !this.#init.newest().some(isGivenUp)) return false;
    this.#init.coverage.saw('returned kernel may miss what others wrote on one leg');
    return true;
  }

  /**
   * Its table was suspended and resumed before the kernel could clear the region, as a FLUSH before that was
   * lost. It reads both legs until it does, and the group does not know (docs/concepts/guarantees.md).
   */
  #isToClear(machine: Device, region: number): boolean {
    if (machine.kernel.live?.hash.lookup(region)?.isLeftOver !== true) return false;
    const isUnknown = ({ state }: Member) =>
      state !== null &&
      region < state.regionCount &&
      state.givenUp.get(region) &&
      state.nodes.get(machine.nodeId)?.marks.get(region) === false;
    if (!this.#init.newest().some(isUnknown)) return false;
    this.#init.coverage.saw('returned kernel may miss what others wrote on one leg');
    return true;
  }

  /**
   * What its kernel believes is not known, as its daemon has lost its state. Until its table is reloaded, it
   * may read either leg of a region that was given up (docs/concepts/guarantees.md).
   */
  #isStranger({ machine, nodeId }: Device, region: number): boolean {
    if (!machine.knowledgeLost) return false;
    const writesOneLeg = ({ state }: Member) =>
      state !== null &&
      region < state.regionCount &&
      state.givenUp.get(region) &&
      state.needReload.has(nodeId);
    if (!this.#init.newest().some(writesOneLeg)) return false;
    this.#init.coverage.saw('returned kernel may miss what others wrote on one leg');
    return true;
  }

  /**
   * A member that had gone on without this machine's daemon has lost what it knew, or left. All regions are in doubt.
   * Until its table is reloaded, the kernel may read the leg that the other one did not write
   * (docs/concepts/guarantees.md).
   */
  #isDoubtful(device: Device, region: number): boolean {
    const { machine, nodeId } = device;
    const isLost = this.#init.machines().some((one) => one.machine !== machine && one.machine.knowledgeLost);
    if (!isLost && !this.#cameBackAlone.has(device)) return false;
    const isInDoubt = ({ state }: Member) =>
      state !== null &&
      region < state.regionCount &&
      state.suspect.get(region) &&
      state.needReload.has(nodeId);
    if (!this.#init.newest().some(isInDoubt)) return false;
    this.#init.coverage.saw('returned kernel may miss what others wrote on one leg');
    return true;
  }
}
