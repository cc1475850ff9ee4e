import type { ReplicatedState } from '../agreed/state.js';
import { type GroupMember, LeaveReason } from '../group/contract.js';
import {
  anyHasTimedOut,
  type Decision,
  decide,
  isComplete,
  knowAllRings,
  type ReceivedHello,
} from './decide.js';
import type { History } from './history.js';
import type { Geometry, Hello } from './messages.js';
import type { RingView } from './ring-view.js';

/**
 * The round of hellos with which a ring begins (rule: a ring begins with hellos): this member's own hello,
 * the hellos that it has received, and the decision that follows.
 */
export class HelloRound {
  readonly #ring: RingView;
  readonly #bootId: string;
  readonly #geometry: Geometry;
  /** By node: the runs of its last comparison, from each hello that has arrived of it. */
  readonly #untouched = new Map<number, Uint32Array[]>();
  /** By node, in the order of their delivery. */
  readonly received = new Map<number, ReceivedHello>();
  /** Nodes that have left since this member last took part, and why. */
  readonly gone = new Map<number, number>();
  /**
   * This member waits before it continues with its state: for a silent member, or for nodes that may have
   * continued with the state.
   */
  waits = false;
  hasTimedOut = false;
  /** See `Hello`. */
  hasOddTurns = false;
  /** Another member takes part in this ring already. */
  othersTakePart = false;

  constructor(ring: RingView, bootId: string, geometry: Geometry) {
    this.#ring = ring;
    this.#bootId = bootId;
    this.#geometry = geometry;
  }

  restart(): void {
    this.received.clear();
    this.#untouched.clear();
    this.hasOddTurns = false;
    this.waits = false;
    this.hasTimedOut = false;
  }

  /** Ends the round: this member takes part. */
  end(): void {
    this.waits = false;
    this.hasTimedOut = false;
  }

  /**
   * Records why a node left. A dead daemon's kernel keeps running, so a later LEAVE of another process does
   * not replace PROCDOWN.
   */
  recordGone(nodeId: number, reason: LeaveReason): void {
    const known = this.gone.get(nodeId) ?? LeaveReason.LEAVE;
    if (known === LeaveReason.LEAVE || reason === LeaveReason.NODEDOWN) this.gone.set(nodeId, reason);
  }

  /** The nodes that have left both the group and the ring, and whose kernels may still have the mirror. */
  get lost(): number[] {
    return [...this.gone].flatMap(([nodeId, reason]) =>
      reason === LeaveReason.LEAVE || this.#ring.nodes.includes(nodeId) ? [] : nodeId,
    );
  }

  /** A hello counts only if its sender knew the same members. Otherwise the sender sends another. */
  receive({ nodeId, pid }: GroupMember, nonce: number, hello: Hello): void {
    if (hello.membersDigest !== this.#ring.membersDigest) return;
    const before = this.received.get(nodeId)?.hello.isPartial === true ? this.#untouched.get(nodeId) : [];
    if (hello.untouched === undefined) this.#untouched.delete(nodeId);
    else this.#untouched.set(nodeId, [...(before ?? []), hello.untouched]);
    this.received.set(nodeId, { hello, nonce, pid });
  }

  /** The runs that this node has found clean on the image. Null: they have not all arrived. */
  untouchedOf(nodeId: number): readonly Uint32Array[] | null {
    return this.received.get(nodeId)?.hello.isPartial === true ? null : (this.#untouched.get(nodeId) ?? null);
  }

  /**
   * `history`: the history that this member offers to continue; null: none. `participants`: the other nodes
   * that take part in it. `wasOut`: the history is from an earlier incarnation.
   */
  hello(history: History | null, lastRing: number, participants: readonly number[], wasOut: boolean): Hello {
    const joiners = new Map<number, number>();
    for (const { nodeId, nonce } of history?.joiners ?? [])
      if (!participants.includes(nodeId)) joiners.set(nodeId, nonce);
    const others = [...participants, ...joiners.keys()];
    const undecided = others.filter((nodeId) => this.#ring.wasUndecidedWith(nodeId));
    return {
      bootId: this.#bootId,
      geometry: this.#geometry,
      membersDigest: this.#ring.membersDigest,
      state: history === null ? null : identityOf(history.state, history.agreedRing),
      gone: history === null ? new Map<number, number>() : this.gone,
      needs: [...undecided, ...others.filter((nodeId) => !undecided.includes(nodeId))],
      undecided,
      joiners,
      lastRing,
      timedOut: this.hasTimedOut,
      hasOddTurns: this.hasOddTurns,
      wasOut: history !== null && wasOut,
    };
  }

  /**
   * The decision that follows from the hellos; null: none yet. `hasState`: this member has a state to
   * continue with, and waits for other members if it must.
   */
  decide(hasState: boolean): Decision | null {
    const { members, nodes, id, sawBegin } = this.#ring;
    if (!isComplete(members, nodes, this.received)) {
      // No member takes part in this ring yet, or a message would have shown it. So all members whose hellos
      // have arrived can reach the same decision.
      this.waits = hasState && sawBegin && !this.othersTakePart;
      if (!anyHasTimedOut(this.received)) return null;
    } else {
      // A member that takes part sends no more hellos. So all members that took part have left.
      this.othersTakePart = false;
    }
    const decision = decide(this.received, id, nodes);
    this.waits = decision === null && hasState;
    return decision;
  }

  /**
   * The node that reads the image for all, to narrow a doubtful decision (rule: resync only dirty regions). Null:
   * there is no doubt or no image, or some member may not wait for the result.
   */
  comparer(decision: Decision): number | null {
    if (decision.kind !== 'continue' || !decision.doubtful || decision.geometry.kind !== 'disk') return null;
    const canAll = this.allHave('canCompare');
    const { members, nodes } = this.#ring;
    if (!canAll || !isComplete(members, nodes, this.received)) return null;
    const first = Math.min(...decision.chosen);
    const parityOf = (nodeId: number): boolean => this.received.get(nodeId)?.hello.hasOddTurns === true;
    const behind = [...this.received.keys()].filter((nodeId) => parityOf(nodeId) !== parityOf(first));
    return behind.length === 0 || !this.allHave('takesTurns') ? first : Math.min(...behind);
  }

  /** A decision now would be doubtful, and would have no {@link comparer} because a hello is missing. */
  get silenceBlocksComparison(): boolean {
    const { members, nodes, id } = this.#ring;
    if (isComplete(members, nodes, this.received)) return false;
    const decision = decide(this.received, id, nodes);
    return decision === null || (decision.kind === 'continue' && decision.doubtful);
  }

  /**
   * The members with the chosen state had the previous ring to themselves, with quorum. So no other node has gone on,
   * even if the decision is doubtful. Only this member may know that, so it cannot change the decision.
   */
  get hadOwnQuorum(): boolean {
    const { nodes, id, quorumBefore } = this.#ring;
    const decision = decide(this.received, id, nodes);
    if (quorumBefore === null || decision?.kind !== 'continue') return false;
    return knowAllRings(this.received, decision.chosen, quorumBefore);
  }

  /** False: some member's daemon is too old for that. */
  allHave(ability: 'canCompare' | 'takesTurns' | 'takesParts'): boolean {
    return [...this.received.values()].every(({ hello }) => hello[ability] === true);
  }
}

function identityOf({ position, hash }: ReplicatedState, agreedRing: History['agreedRing']) {
  return { agreedRing, position, hashHigh: hash.high, hashLow: hash.low };
}
