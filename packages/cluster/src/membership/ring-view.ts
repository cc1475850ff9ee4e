import { ChainHash } from '../agreed/chain-hash.js';
import { type GroupMember, RING_SEQ_STEP, type RingId } from '../group/contract.js';
import { sameRing } from './messages.js';

export const NO_RING: RingId = { nodeId: 0, seq: 0 };

/** What a member knows of the ring that it is in, and of the group's members there. */
export class RingView {
  id: RingId = NO_RING;
  /** The nodes of the ring. A member list may name others. */
  nodes: readonly number[] = [];
  isQuorate = false;
  members: readonly GroupMember[] = [];
  /**
   * This member was there when the ring began, and so has received a message of every other member that takes
   * part in it.
   */
  sawBegin = false;
  /** The nodes of the ring that this one directly follows. Null: it had no quorum, or this member was not in it. */
  quorumBefore: readonly number[] | null = null;
  /**
   * Other nodes may have had quorum without this one, since the members last agreed on a state. Either a ring here had
   * none, or the ring numbers leave room for one more, as after a freeze.
   */
  mayHaveMissedRing = false;
  #hadQuorum = false;
  /**
   * Nodes of earlier rings with quorum that ended before this member had come to a decision there. Any of
   * them may have continued with the state.
   */
  readonly #undecidedWith = new Set<number>();

  get exists(): boolean {
    return this.id !== NO_RING;
  }

  hasNode(nodeId: number): boolean {
    return this.members.some((one) => one.nodeId === nodeId);
  }

  /**
   * A ring was announced. True if it is a new ring, and not a change of quorum. `agreed`: the last ring in
   * which the members agreed on this member's state.
   */
  announced(id: RingId, nodes: readonly number[], isQuorate: boolean, agreed: RingId): boolean {
    const before = this.nodes;
    this.isQuorate = isQuorate;
    this.nodes = nodes;
    if (sameRing(id, this.id)) {
      this.#hadQuorum ||= isQuorate;
      return false;
    }
    if (this.#hadQuorum && !sameRing(this.id, agreed))
      for (const nodeId of before) this.#undecidedWith.add(nodeId);
    this.quorumBefore = this.#hadQuorum && id.seq === this.id.seq + RING_SEQ_STEP ? before : null;
    this.mayHaveMissedRing ||= this.exists && (!this.#hadQuorum || id.seq >= this.id.seq + 2 * RING_SEQ_STEP);
    this.#hadQuorum = isQuorate;
    this.sawBegin = this.exists;
    this.id = id;
    return true;
  }

  wasUndecidedWith(nodeId: number): boolean {
    return this.#undecidedWith.has(nodeId);
  }

  /** The members have agreed on a state in this ring. */
  agreed(): void {
    this.#undecidedWith.clear();
    this.mayHaveMissedRing = false;
  }

  /**
   * A digest of the members. A hello carries it, and counts only for the members present when it was sent.
   */
  get membersDigest(): number {
    const digest = new ChainHash();
    for (const { nodeId, pid } of this.members) {
      digest.mix(nodeId);
      digest.mix(pid);
    }
    return digest.low;
  }
}
