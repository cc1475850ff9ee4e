import type { Entry } from '../agreed/entries.js';
import type { Waiting } from '../agreed/snapshot.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { GroupMember, RingId } from '../group/contract.js';
import { CommitTracker } from './commit-tracker.js';
import type { History } from './history.js';
import { Introductions } from './introductions.js';
import { Joiners } from './joiners.js';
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
import type { PendingClears } from './pending-clears.js';
import { step } from './phases.js';
import { PreviousState } from './previous-state.js';
import { NO_RING, RingView } from './ring-view.js';
import { Transfers } from './transfers.js';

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
  readonly introductions: Introductions;
  readonly past: PreviousState;
  readonly outgoing: Outgoing;
  readonly evidence = new CommitTracker();
  owesPosition = false;
  /**
   * Clears that the image may lack. Noted between the arrival of a disk log's snapshot and this member's
   * READY.
   */
  pendingClears: PendingClears | null = null;
  readonly counters = newMemberCounters();
  readonly self: GroupMember;
  readonly notes: Notes;
  /** Joiners whose notes may still be on their way. */
  readonly #putOff = new WeakSet<Waiting>();

  constructor(init: MemberInit) {
    this.self = init.self;
    this.init = init;
    this.notes = init.notes ?? new Notes();
    this.listener = init.listener;
    this.introductions = new Introductions(this.ring, init.bootId, init.geometry);
    this.past = new PreviousState(init.former ?? null, (state) => init.listener.bringAlong(state));
    this.recall();
    this.outgoing = new Outgoing(init.self, init.nonce, this.counters);
    this.transfers = new Transfers(init.self.nodeId, init.nonce, (kind, payload) => this.emit(kind, payload));
  }

  get history(): History | null {
    const agreedRing = this.agreedRing;
    const own = this.phase === 'active' || this.phase === 'introducing';
    return own && this.state !== null
      ? { state: this.state, agreedRing, joiners: this.joiners.all }
      : this.past.former;
  }

  get writer(): number {
    return this.state?.writer ?? 0;
  }

  /** This member's state is the group's: it takes part, or its READY is on its way. */
  get takesChanges(): boolean {
    return this.phase === 'active' || (this.phase === 'joining' && this.state !== null);
  }

  become(phase: MemberPhase): void {
    this.phase = step(this.phase, phase);
  }

  /** Goes back to the state of an earlier life, while no other one is known. */
  recall(): void {
    const { former } = this.past;
    if (former === null) return;
    this.state = former.state;
    this.agreedRing = former.agreedRing;
    this.joiners.all = former.joiners;
  }

  activated(how: Activation): void {
    this.past.end();
    this.pendingClears = null;
    this.ring.agreed();
    this.introductions.end();
    this.listener.activated(how);
    this.outgoing.sendUnsettled(this.ring.id, this.#position);
    this.owesPosition = true;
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
   * that knows of this member. So an objection stands only after such a hello.
   */
  offer(waiting: Waiting): void {
    const { nodeId, nonce } = waiting;
    const objection = this.listener.objection?.(nodeId) ?? null;
    if (objection === null) this.transfers.begin(waiting);
    else if (this.introductions.heard.get(nodeId)?.nonce === nonce)
      this.transfers.refuse(nodeId, nonce, objection);
    else this.#putOff.add(waiting);
  }

  /** Takes the payload of a REFUSAL, if it is a note. */
  hearNote(sender: GroupMember, payload: Uint8Array): void {
    this.notes.hear(sender, payload);
    const waiting = this.transfers.waiting.get(sender.nodeId);
    if (waiting !== undefined && this.isDonor() && this.#putOff.delete(waiting)) this.offer(waiting);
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

  /** Sends all notes, or those that have changed. They vouch for no position. */
  sayNotes(all: boolean): void {
    if (!this.ring.exists || this.phase === 'out') return;
    for (const payload of this.notes.take(all))
      this.outgoing.send(this.outgoing.message(MessageKind.REFUSAL, payload), this.ring.id, 0);
  }

  #send(bytes: Uint8Array): void {
    this.outgoing.send(bytes, this.ring.id, this.#position);
  }

  /** What this member confirms with each message as applied. */
  get #position(): number {
    return this.phase === 'active' ? (this.state?.position ?? 0) : 0;
  }
}
