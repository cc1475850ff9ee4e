import type { Entry } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { RingId } from '../group/contract.js';
import type { History } from './history.js';
import type { MemberInit } from './member-types.js';
import { sameRing } from './messages.js';
import { NO_RING } from './ring-view.js';

/**
 * The state that a member had before the group chose another history (rule: doubt wins): that of an earlier
 * incarnation, or one that it abandons now. The group has to learn what this node's kernel assumes in sync,
 * writes and recovers.
 */
export class PreviousState {
  /**
   * The history of this node's earlier incarnation, until it is known whether the group's history includes
   * it.
   */
  former: History | null;
  readonly #bringAlong: (state: ReplicatedState) => Entry[];
  /** The entries that describe the abandoned history, and the ring in which this member sent them. */
  #merge: { readonly entries: readonly Entry[]; ring: RingId } | null = null;

  constructor(
    { former = null, abandoned = [] }: Pick<MemberInit, 'former' | 'abandoned'>,
    bringAlong: (state: ReplicatedState) => Entry[],
  ) {
    this.former = former;
    if (former === null && abandoned.length > 0) this.#merge = { entries: abandoned, ring: NO_RING };
    this.#bringAlong = bringAlong;
  }

  /** The entries that describe the history that was abandoned last. */
  get entries(): readonly Entry[] {
    return this.#merge?.entries ?? [];
  }

  /**
   * The group continues with another history than `state`. Returns the entries to send, or null if there are
   * none yet: a former state can be judged only when the group's state arrives.
   */
  abandon(state: ReplicatedState, ring: RingId): readonly Entry[] | null {
    if (this.former === null) this.#merge = { entries: this.#bringAlong(state), ring: NO_RING };
    if (this.#merge === null) return null;
    this.#merge.ring = ring;
    return this.#merge.entries;
  }

  /** The members have changed. Those that received the entries may have died before they saved them. */
  sendAgain(): void {
    if (this.#merge !== null) this.#merge.ring = NO_RING;
  }

  /** Whether the history that has arrived includes the former state. Then there is nothing to merge. */
  isPartOf(state: ReplicatedState, nodeId: number, bootId: string): boolean {
    return (
      this.former !== null && state.continues(this.former.state) && state.nodes.get(nodeId)?.bootId === bootId
    );
  }

  /**
   * The group's state has arrived. `isPart`: the former state is part of its history. Returns the entries to
   * send, or null if none are left to send in this ring.
   */
  takeUnsent(isPart: boolean, ring: RingId): readonly Entry[] | null {
    if (this.former !== null && !isPart)
      this.#merge ??= { entries: this.#bringAlong(this.former.state), ring: NO_RING };
    if (this.#merge === null || sameRing(this.#merge.ring, ring)) return null;
    this.#merge.ring = ring;
    return this.#merge.entries;
  }

  /** This member takes part, and needs the previous state no more. */
  end(): void {
    this.former = null;
    this.#merge = null;
  }
}
