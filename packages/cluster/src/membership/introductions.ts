import type { ReplicatedState } from '../agreed/state.js';
import { type GroupMember, LeaveReason } from '../group/contract.js';
import { type Decision, decide, type Introduced, isComplete, someoneIsImpatient } from './decide.js';
import type { History } from './history.js';
import type { Geometry, Hello } from './messages.js';
import type { RingView } from './ring-view.js';

/**
 * The round of hellos with which a ring begins (rule: a ring begins with hellos): what this member says of
 * itself, what it has heard, and what follows from that.
 */
export class Introductions {
  readonly #ring: RingView;
  readonly #bootId: string;
  readonly #geometry: Geometry;
  /** By node, in the order of their delivery. */
  readonly heard = new Map<number, Introduced>();
  /** Nodes that have left since this member last took part, and why. */
  readonly gone = new Map<number, number>();
  /**
   * This member waits before its state goes on: for a silent member, or for nodes that may have gone on with
   * the state.
   */
  waits = false;
  isImpatient = false;
  /** Another member takes part in this ring already. */
  othersTakePart = false;

  constructor(ring: RingView, bootId: string, geometry: Geometry) {
    this.#ring = ring;
    this.#bootId = bootId;
    this.#geometry = geometry;
  }

  beginAnew(): void {
    this.heard.clear();
    this.waits = false;
    this.isImpatient = false;
  }

  /** This member takes part. */
  end(): void {
    this.waits = false;
    this.isImpatient = false;
  }

  /** A daemon that died leaves a kernel at work: a process there that leaves later says nothing of that. */
  recordGone(nodeId: number, reason: LeaveReason): void {
    const known = this.gone.get(nodeId) ?? LeaveReason.LEAVE;
    if (known === LeaveReason.LEAVE || reason === LeaveReason.NODEDOWN) this.gone.set(nodeId, reason);
  }

  /** A hello counts only if its sender knew the same members. Else another one follows. */
  hear({ nodeId, pid }: GroupMember, nonce: number, hello: Hello): void {
    if (hello.audience === this.#ring.audience) this.heard.set(nodeId, { hello, nonce, pid });
  }

  /**
   * `history`: what this member offers to go on with; null: nothing. `participants`: the other nodes that
   * take part in it. `wasOut`: the history is from an earlier life.
   */
  hello(history: History | null, lastRing: number, participants: readonly number[], wasOut: boolean): Hello {
    const joiners = new Map<number, number>();
    for (const { nodeId, nonce } of history?.joiners ?? [])
      if (!participants.includes(nodeId)) joiners.set(nodeId, nonce);
    const others = [...participants, ...joiners.keys()];
    const suspects = others.filter((nodeId) => this.#ring.wasUndecidedWith(nodeId));
    return {
      bootId: this.#bootId,
      geometry: this.#geometry,
      audience: this.#ring.audience,
      state: history === null ? null : identityOf(history.state, history.agreedRing),
      gone: history === null ? new Map<number, number>() : this.gone,
      needs: [...suspects, ...others.filter((nodeId) => !suspects.includes(nodeId))],
      suspects,
      joiners,
      lastRing,
      impatient: this.isImpatient,
      wasOut: history !== null && wasOut,
    };
  }

  /**
   * The decision that follows from the hellos; null: none yet. `hasState`: this member has a state to go on
   * with, and waits for other members if it must.
   */
  decide(hasState: boolean): Decision | null {
    const { members, nodes, id, sawBegin } = this.#ring;
    if (!isComplete(members, nodes, this.heard)) {
      // No member takes part in this ring yet, or a message would have shown it. So all members that were
      // heard may decide alike.
      this.waits = hasState && sawBegin && !this.othersTakePart;
      if (!someoneIsImpatient(this.heard)) return null;
    } else {
      // A member that takes part says hello no more. So the ones that took part have left.
      this.othersTakePart = false;
    }
    const decision = decide(this.heard, id, nodes);
    this.waits = decision === null && hasState;
    return decision;
  }
}

function identityOf({ position, hash }: ReplicatedState, agreedRing: History['agreedRing']) {
  return { agreedRing, position, hashHigh: hash.high, hashLow: hash.low };
}
