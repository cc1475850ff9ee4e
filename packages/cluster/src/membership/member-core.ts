import type { Entry } from '../agreed/entries.js';
import type { Waiting } from '../agreed/snapshot.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { GroupMember, RingId } from '../group/contract.js';
import { CommitTracker } from './commit-tracker.js';
import { HelloRound } from './hello-round.js';
import { type History, Joiners } from './history.js';
import {
  type Activation,
  type MemberInit,
  type MemberListener,
  type MemberPhase,
  newMemberCounters,
} from './member-types.js';
import { MessageKind } from './messages.js';
import { Notes } from './notes.js';
import { Outgoing } from './outgoing.js';
import { PreviousState } from './previous-state.js';
import { NO_RING, RingView } from './ring-view.js';
import { type PendingClears, Transfers } from './transfers.js';

/** For each phase, the phases that may follow it, and when. */
const TRANSITIONS: Readonly<Record<MemberPhase, Readonly<Partial<Record<MemberPhase, string>>>>> = {
  introducing: {
    introducing: 'another ring begins, or the members change',
    founding: "no member has a state, and this member's hello came first",
    joining: 'other members continue with a state, or make the first one',
    active: 'its state is chosen',
    out: 'it is refused',
  },
  founding: {
    introducing: 'another ring begins, or the members change',
    joining: 'another member founds the log, or has a state',
    active: 'the first state is made',
    out: 'it is refused, or must not found the log',
  },
  joining: {
    introducing: 'another ring begins, or the members change',
    founding: 'the founder has left, and this member is the next',
    joining: 'another snapshot begins',
    active: 'its READY was applied',
    out: 'it is refused',
  },
  active: {
    introducing: 'another ring begins',
    out: 'another member uses a newer version of the protocol',
  },
  out: {},
};

/** Returns `to`. Throws if {@link TRANSITIONS} lacks the step, as the state would not match the phase. */
function checkedTransition(from: MemberPhase, to: MemberPhase): MemberPhase {
  if (TRANSITIONS[from][to] === undefined) throw new Error(`a member cannot go from ${from} to ${to}`);
  return to;
}

/** What the parts of a `Member` share: its phase, its state, its view of the ring and its way to send. */
export class MemberCore {
  readonly init: MemberInit;
  readonly listener: MemberListener;
  readonly transfers: Transfers;
  /** Changed by {@link become} only, which checks the step. */
  phase: MemberPhase = 'introducing';
  state: ReplicatedState | null = null;
  agreedRing: RingId = NO_RING;
  readonly joiners = new Joiners();
  readonly ring = new RingView();
  readonly hellos: HelloRound;
  readonly previous: PreviousState;
  readonly outgoing: Outgoing;
  readonly commitTracker = new CommitTracker();
  isAckPending = false;
  /**
   * Clears that the image may lack. Tracked between the arrival of a disk log's snapshot and this member's
   * READY.
   */
  pendingClears: PendingClears | null = null;
  readonly counters = newMemberCounters();
  readonly self: GroupMember;
  readonly notes: Notes;
  /** Joiners whose notes may still be on their way. */
  readonly #deferred = new WeakSet<Waiting>();

  constructor(init: MemberInit) {
    this.self = init.self;
    this.init = init;
    this.notes = init.notes ?? new Notes();
    this.listener = init.listener;
    this.hellos = new HelloRound(this.ring, init.bootId, init.geometry);
    this.previous = new PreviousState(init, (state) => init.listener.bringAlong(state));
    this.restoreFormer();
    this.outgoing = new Outgoing(init.self, init.nonce, this.counters);
    this.transfers = new Transfers(init.self.nodeId, init.nonce, (kind, payload) => this.emit(kind, payload));
  }

  get history(): History | null {
    const agreedRing = this.agreedRing;
    const own = this.phase === 'active' || this.phase === 'introducing';
    return own && this.state !== null
      ? { state: this.state, agreedRing, joiners: this.joiners.all }
      : this.previous.former;
  }

  get writer(): number {
    return this.state?.writer ?? 0;
  }

  /** This member's state is the group's: it takes part, or its READY is on its way. */
  get takesChanges(): boolean {
    return this.phase === 'active' || (this.phase === 'joining' && this.state !== null);
  }

  become(phase: MemberPhase): void {
    this.phase = checkedTransition(this.phase, phase);
  }

  /** Returns to the state of an earlier incarnation, as long as no other state is known. */
  restoreFormer(): void {
    const { former } = this.previous;
    if (former === null) return;
    this.state = former.state;
    this.agreedRing = former.agreedRing;
    this.joiners.all = former.joiners;
  }

  activated(how: Activation): void {
    this.previous.end();
    this.pendingClears = null;
    this.ring.agreed();
    this.hellos.end();
    this.listener.activated(how);
    this.outgoing.sendUnsettled(this.ring.id, this.#position);
    this.isAckPending = true;
  }

  refuse(reason: string): void {
    this.become('out');
    this.state = null;
    this.outgoing.take();
    this.listener.refused(reason);
  }

  /** The writer sends joiners their snapshots. */
  isDonor(): boolean {
    return this.phase === 'active' && this.writer === this.self.nodeId;
  }

  offerSnapshots(): void {
    if (!this.isDonor()) return;
    for (const waiting of this.transfers.waiting.values()) this.offer(waiting);
  }

  /**
   * A joiner may have sent its notes before this member was in the group. It repeats them, before any hello
   * that counts this member. So the joiner is refused only after such a hello.
   */
  offer(waiting: Waiting): void {
    const { nodeId, nonce } = waiting;
    const refusal = this.listener.joinRefusal?.(nodeId) ?? this.listener.objection?.(nodeId) ?? null;
    if (refusal === null) this.transfers.begin(waiting);
    else if (this.hellos.received.get(nodeId)?.nonce === nonce) this.transfers.refuse(nodeId, nonce, refusal);
    else this.#deferred.add(waiting);
  }

  /** Takes the payload of a REFUSAL, if it is a note. */
  receiveNote(sender: GroupMember, payload: Uint8Array): void {
    this.notes.receive(sender, payload);
    const waiting = this.transfers.waiting.get(sender.nodeId);
    if (waiting !== undefined && this.isDonor() && this.#deferred.delete(waiting)) this.offer(waiting);
  }

  /** See `Member.submit`. */
  submit(entries: readonly Entry[]): number {
    const messages = this.outgoing.number(entries);
    if (this.phase === 'active') for (const bytes of messages) this.#send(bytes);
    return this.outgoing.lastNumber;
  }

  emit(kind: MessageKind, payload: Uint8Array): void {
    this.#send(this.outgoing.message(kind, payload));
  }

  /** Sends all notes, or those that have changed. They acknowledge no position. */
  sendNotes(all: boolean): void {
    if (!this.ring.exists || this.phase === 'out') return;
    for (const payload of this.notes.take(all))
      this.outgoing.send(this.outgoing.message(MessageKind.REFUSAL, payload), this.ring.id, 0);
  }

  #send(bytes: Uint8Array): void {
    this.outgoing.send(bytes, this.ring.id, this.#position);
  }

  /** The position that this member acknowledges with each message. */
  get #position(): number {
    return this.phase === 'active' ? (this.state?.position ?? 0) : 0;
  }
}
