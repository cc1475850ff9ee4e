import type { Entry } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { RingId } from '../group/contract.js';
import type { History } from './history.js';
import { sameRing } from './messages.js';
import { NO_RING } from './ring-view.js';

/**
 * What a member had before other members went on with another history (rule: doubt wins): a state from an
 * earlier life, or one that it gives up now. The group has to hear what this node's kernel believes and does.
 */
export class PreviousState {
  /** What an earlier member of this node had, until it is known what became of that. */
  former: History | null;
  readonly #bringAlong: (state: ReplicatedState) => Entry[];
  /**
   * What the group has to hear of the history that was given up, and the ring in which this member said it.
   */
  #brought: { readonly entries: readonly Entry[]; ring: RingId } | null = null;

  constructor(former: History | null, bringAlong: (state: ReplicatedState) => Entry[]) {
    this.former = former;
    this.#bringAlong = bringAlong;
  }

  /** What has to be said of the history that was given up last. */
  get entries(): readonly Entry[] {
    return this.#brought?.entries ?? [];
  }

  /**
   * Other members go on with another history than `state`. Null: there is nothing to say yet. What became of
   * a former state shows when their state arrives.
   */
  giveUp(state: ReplicatedState, ring: RingId): readonly Entry[] | null {
    if (this.former === null) this.#brought = { entries: this.#bringAlong(state), ring: NO_RING };
    if (this.#brought === null) return null;
    this.#brought.ring = ring;
    return this.#brought.entries;
  }

  /** The former state is a part of the history that has arrived: there is nothing to bring along. */
  isPartOf(state: ReplicatedState, nodeId: number, bootId: string): boolean {
    return (
      this.former !== null && state.continues(this.former.state) && state.nodes.get(nodeId)?.bootId === bootId
    );
  }

  /**
   * The group's state has arrived. `isPart`: the former state is part of its history. Null: this member has
   * said all in this ring.
   */
  sayLate(isPart: boolean, ring: RingId): readonly Entry[] | null {
    if (this.former !== null && !isPart)
      this.#brought ??= { entries: this.#bringAlong(this.former.state), ring: NO_RING };
    if (this.#brought === null || sameRing(this.#brought.ring, ring)) return null;
    this.#brought.ring = ring;
    return this.#brought.entries;
  }

  /** This member takes part: the past is over. */
  end(): void {
    this.former = null;
    this.#brought = null;
  }
}
