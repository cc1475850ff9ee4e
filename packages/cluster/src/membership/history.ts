import type { ReplicatedState } from '../agreed/state.js';
import type { RingId } from '../group/contract.js';

/** A state, and the last ring with quorum in which the members agreed on it. */
export interface History {
  readonly state: ReplicatedState;
  readonly agreedRing: RingId;
  /** Nodes that may have continued with the state, and that the state does not know. */
  readonly joiners: readonly Joiner[];
}

/** An incarnation of a member that was promised a snapshot of the state. */
export interface Joiner {
  readonly nodeId: number;
  readonly nonce: number;
}

export const NO_JOINERS: readonly Joiner[] = [];

/**
 * Members that may have a snapshot of the state, and whose READY was not applied here yet. The state does not
 * list them, yet each of them may have continued with it. A node that dies or is cut off before it receives
 * the READY has to wait for their hellos.
 */
export class Joiners {
  /** Replaced at each change, so that the owner of a copy can compare by identity. */
  all: readonly Joiner[] = NO_JOINERS;

  add({ nodeId, nonce }: Joiner): void {
    if (this.all.some((one) => one.nodeId === nodeId && one.nonce === nonce)) return;
    this.all = [...this.all, { nodeId, nonce }];
  }

  clear(): void {
    this.all = NO_JOINERS;
  }

  /**
   * The node is no joiner any more. Either its READY was applied, and the state knows it. Or its leave was
   * ordered first, and it will never take part.
   */
  settle(nodeId: number): void {
    if (this.all.some((one) => one.nodeId === nodeId))
      this.all = this.all.filter((one) => one.nodeId !== nodeId);
  }
}
