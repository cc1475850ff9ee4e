import { POLL_MS, SECTOR_BYTES, waitUntil } from '@dmlog/base';
import { type LegPlace, piecesOf, type Range, unreadableOf } from '@dmlog/block-device/internal';
import { legsOf, regionsOf, unsure, verdictOf } from '../../read-path/verdict.js';
import type { DirectReads, ReadVerdict, RepairableLegs, Rewrite } from '../../requests/served.js';
import type { ReplicaHandle } from '../fencing/gate.js';
import { changeSharedLegs } from './change-request.js';
import type { LegCoordinator } from './leg-coordinator.js';
import { copySharedRegions } from './repair.js';

/** The nodes reload their tables in turn before they copy, and a node may put that off for half a minute. */
const COPIED_MS_MAX = 120_000;

interface Host extends ReplicaHandle {
  readonly coordinator: LegCoordinator | null;
  /** Null: fencing is off. */
  readonly fence: object | null;
}

/** Serves this node's read path and repairs with what a clustered log knows. */
export class SharedReads implements DirectReads, RepairableLegs {
  readonly #host: Host;

  constructor(host: Host) {
    this.#host = host;
  }

  completeLegs(): readonly LegPlace[] | null {
    return legsOf(this.#verdictByGroup());
  }

  verdict(): ReadVerdict {
    const { coordinator, fence } = this.#host;
    // A lost node without a daemon goes on reading. Only a fence ends its reads before the others drop a leg.
    const isUnfenced = fence === null && coordinator?.isHalted === false;
    return isUnfenced ? unsure('cluster.fencing is off') : this.#verdictByGroup();
  }

  #verdictByGroup(): ReadVerdict {
    const { coordinator, replica } = this.#host;
    if (coordinator === null) return unsure('clusterd does not manage its legs (log device, deadLegs)');
    if (coordinator.isHalted) return { kind: 'halted' };
    const { directive, recorded } = coordinator;
    if (directive === null) return unsure('this node has no quorum, or has not caught up');
    if (directive.off !== null) return unsure(directive.off);
    if (recorded === null || !coordinator.followsDirective) return unsure('its table is changing');
    if (coordinator.mayHaveFailedLeg) return verdictOf(recorded, 'a leg has failed');
    if (!replica.controls.readsAnyLeg) return verdictOf(recorded, 'a node may write the first leg alone');
    const isTentative = directive.isTentative === true;
    // The first leg may not be the only source, and reads have to outlive it then.
    if (isTentative && recorded.inTable > 2) return unsure('the end of its rebuild is being recorded');
    return verdictOf(isTentative ? { ...recorded, inTable: 1 } : recorded, null);
  }

  /** Other nodes may write the blocks. So the group copies their regions, from the first leg. */
  async rewrite({ leg, source, blocks, buffer, isStopped }: Rewrite): Promise<Range[]> {
    const { coordinator, replica } = this.#host;
    const copied: Range[] = [];
    // A copy that cannot read its source would have the source dropped.
    for (const block of blocks)
      if ((await unreadableOf(source, this.#regionsAround(block, buffer.byteLength), buffer)).length === 0)
        copied.push(block);
    if (coordinator === null || copied.length === 0 || isStopped() || !this.#isInSync) return [];
    const runs = copied
      .map((block) => regionsOf(block, replica))
      .map(([from, to]) => [from, to - 1] as const);
    const refusal = await changeSharedLegs(coordinator, { first: source.deviceNumber, loseWrites: false });
    // A leg that dies during the search fails all later blocks. Their copy would make unused regions count as written.
    if (refusal === null && !this.#isUsed(leg)) return [];
    const obstacle = refusal ?? (await copySharedRegions(this.#host, source.deviceNumber, runs));
    if (obstacle !== null) throw new Error(obstacle);
    await waitUntil(() => this.#isInSync || isStopped(), COPIED_MS_MAX, POLL_MS.peer);
    // A leg that was dropped meanwhile has got nothing.
    return this.#isInSync && this.#isUsed(leg) ? copied : [];
  }

  #isUsed(leg: Rewrite['leg']): boolean {
    const { devices = [], inTable = 0 } = this.#host.coordinator?.recorded ?? {};
    return devices.slice(0, inTable).some(({ deviceNumber }) => deviceNumber === leg.deviceNumber);
  }

  dropLeg(deviceNumber: string): void {
    this.#host.coordinator?.failLeg(deviceNumber);
  }

  get #isInSync(): boolean {
    const { state } = this.#host.replica;
    return state !== null && state.inSync.count === state.regionCount && state.suspect.count === 0;
  }

  /** The regions of a block, in pieces of `step` bytes at most. */
  #regionsAround(block: Range, step: number): Range[] {
    const { replica } = this.#host;
    const { regionSizeSectors, targetSectors } = replica.parameters;
    const [from = 0, to = 0] = regionsOf(block, replica).map(
      (region) => Math.min(region * regionSizeSectors, targetSectors) * SECTOR_BYTES,
    );
    return piecesOf({ from, length: to - from }, step);
  }
}
