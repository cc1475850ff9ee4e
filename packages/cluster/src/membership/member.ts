import type { RegionBitmap } from '@dmlog/bitmap';
import { DEPARTED, type Entry, encodeEntries, entry } from '../agreed/entries.js';
import { Presence } from '../agreed/node-state.js';
import type { ReplicatedState } from '../agreed/state.js';
import {
  type GroupMember,
  type JoinedMember,
  LeaveReason,
  type LeftMember,
  type RingId,
} from '../group/contract.js';
import { Agreement } from './agreement.js';
import { CatchUp } from './catch-up.js';
import { Changes } from './changes.js';
import type { History, Joiner } from './history.js';
import { MemberCore } from './member-core.js';
import type { MemberCounters, MemberInit, MemberPhase } from './member-types.js';
import {
  decodeMessage,
  decodePositions,
  encodePositions,
  type Message,
  MessageKind,
  NO_POSITIONS,
  type Positions,
  sameRing,
  Unreadable,
} from './messages.js';
import { Topic } from './notes.js';

/**
 * One member of a replicated log, as a pure state machine: events of the group in, messages out. It keeps the
 * states of all members equal over every change of the group (docs/internals/cluster-protocol.md).
 *
 * `Agreement` chooses the state that continues, `CatchUp` brings it to joining members, and `Changes` applies
 * what is ordered. They share `MemberCore`.
 *
 * The caller passes on the events of `GroupHandlers`, then sends what {@link takeOutbox} returns, in order.
 */
export class Member {
  readonly counters: MemberCounters;
  readonly self: GroupMember;
  readonly #core: MemberCore;
  readonly #changes: Changes;
  readonly #agreement: Agreement;
  readonly #catchUp: CatchUp;

  constructor(init: MemberInit) {
    this.#core = new MemberCore(init);
    this.self = init.self;
    this.counters = this.#core.counters;
    this.#changes = new Changes(this.#core);
    this.#agreement = new Agreement(this.#core, this.#changes);
    this.#catchUp = new CatchUp(this.#core, this.#changes, this.#agreement);
  }

  get phase(): MemberPhase {
    return this.#core.phase;
  }

  get ring(): RingId {
    return this.#core.ring.id;
  }

  /** The nodes of the ring, in the group or not. */
  get ringNodes(): readonly number[] {
    return this.#core.ring.nodes;
  }

  /** The list is replaced at each change. */
  get members(): readonly GroupMember[] {
    return this.#core.ring.members;
  }

  /** The nodes whose kernels the state counts with, and that have no daemon in the group. */
  get absentNodes(): number[] {
    const { state, ring } = this.#core;
    return [...(state?.nodes.values() ?? [])].flatMap(({ nodeId, presence }) =>
      presence === Presence.ABSENT && !ring.hasNode(nodeId) ? nodeId : [],
    );
  }

  /** Each node of the ring has a daemon in the group. */
  get hasAllNodes(): boolean {
    const { ring } = this.#core;
    return ring.nodes.every((nodeId) => ring.hasNode(nodeId));
  }

  /** See `HelloRound.hadOwnQuorum`. */
  get hadOwnQuorum(): boolean {
    return this.#core.hellos.hadOwnQuorum;
  }

  /** This node's hello for the present members has arrived. */
  hasHello(nodeId: number): boolean {
    return this.#core.hellos.received.has(nodeId);
  }

  /** By node: the length of its mirror, as its hello in this ring gives it. */
  get offeredSectors(): ReadonlyMap<number, number> {
    const hellos = [...this.#core.hellos.received];
    return new Map(hellos.map(([nodeId, { hello }]) => [nodeId, hello.geometry.targetSectors]));
  }

  get quorate(): boolean {
    return this.#core.ring.isQuorate;
  }

  /**
   * This member takes part in a ring with quorum, so that changes of the state can be ordered and answered.
   */
  get operational(): boolean {
    return this.#core.phase === 'active' && this.#core.ring.isQuorate;
  }

  /** Null before there is a state. While the phase is not `active` it may lag behind. */
  get state(): ReplicatedState | null {
    return this.#core.state;
  }

  get agreedRing(): RingId {
    return this.#core.agreedRing;
  }

  /**
   * Members that may have a snapshot of the state, and that the state does not know yet. The list is replaced
   * at each change.
   */
  get joiners(): readonly Joiner[] {
    return this.#core.joiners.all;
  }

  /** The state that this member last took part with; null if it has had none. */
  get history(): History | null {
    return this.#core.history;
  }

  /** See `MemberInit.abandoned`. */
  get abandoned(): readonly Entry[] {
    return this.#core.previous.entries;
  }

  /**
   * This member waits: for the hello of a member that is silent, or for nodes that may have continued with
   * its state while it was out of touch. See {@link stopWaiting}.
   */
  get waits(): boolean {
    return this.#core.hellos.waits;
  }

  /**
   * Continues without the missing nodes, as soon as all members have received the hello that reports the
   * timeout. A silent member has to join again. If a missing node may have continued with the state, all that
   * it may have written is in doubt, and every table has to be reloaded.
   */
  stopWaiting(): void {
    this.#agreement.stopWaiting();
  }

  /** The participant that writes the disk image; 0 while there is none. */
  get writer(): number {
    return this.#core.writer;
  }

  /** The member that is sending this member a snapshot; 0 while there is none. */
  get donor(): number {
    return this.#core.transfers.donor;
  }

  /** The positions that the image is known to have reached. */
  get disk(): Positions {
    return this.#core.commitTracker.disk;
  }

  /**
   * Changes up to this position survive this member's end (rule: flush means durable). Another member has
   * applied them, if there is one, and the image of a disk log has their marks. A joiner counts as another
   * member: it will have the state soon.
   */
  get committed(): number {
    const core = this.#core;
    return core.commitTracker.committed(core.ring.members.length <= 1, core.init.geometry.kind === 'disk');
  }

  /**
   * Submits changes to be ordered, and returns the number of the last message. Messages are kept until they
   * were applied, and sent again in every new ring.
   */
  submit(entries: readonly Entry[]): number {
    return this.#core.submit(entries);
  }

  /**
   * Tells the group that an absent node has no table any more. False: this member is not the donor, or some member
   * may be too old. The message is sent only once, and precedes the snapshot of each later joiner.
   */
  removeAbsent(nodeId: number): boolean {
    const core = this.#core;
    const canAllApply = this.members.every((one) => core.notes.has(Topic.DEPARTURES, one.nodeId));
    if (!this.operational || !core.isDonor() || !canAllApply) return false;
    core.emit(MessageKind.ENTRIES, encodeEntries([entry(DEPARTED, [nodeId])]));
    return true;
  }

  /** Messages to send, oldest first. The caller must not change them. */
  takeOutbox(): Uint8Array[] {
    const core = this.#core;
    // A sole member need not send its position. A later joiner gets it after its READY.
    if (core.isAckPending && core.phase === 'active' && core.ring.members.length > 1) this.#sendPositions();
    core.isAckPending = false;
    if (core.notes.hasUnsent) core.sendNotes(false);
    return core.outgoing.take();
  }

  /**
   * The image has what was ordered up to these positions. Called on the writer, which then notifies the other
   * members.
   */
  wroteDisk(positions: Positions): void {
    const core = this.#core;
    core.commitTracker.ownDisk = positions;
    core.commitTracker.disk = positions;
    core.isAckPending = true;
  }

  /**
   * Answers `MemberListener.found` with the regions that are in sync; null: none. The members may still find
   * that another state continues.
   */
  found(inSync: RegionBitmap | null): void {
    this.#agreement.found(inSync);
  }

  /** Answers `MemberListener.compare` with the regions that are clean on the image. */
  compared(untouched: RegionBitmap): void {
    this.#agreement.compared(untouched);
  }

  /**
   * Answers `MemberListener.compare`: the next member is to read the image. Every region is in doubt instead if a
   * member is too old for that.
   */
  cannotCompare(): void {
    this.#agreement.cannotCompare();
  }

  /** Answers `MemberListener.found`: this node must not found the log. */
  refuseToFound(reason: string): void {
    if (this.#core.phase === 'founding') this.#core.refuse(reason);
  }

  // Events of the group

  confchg(
    members: readonly GroupMember[],
    left: readonly LeftMember[],
    joined: readonly JoinedMember[],
  ): void {
    const core = this.#core;
    core.ring.members = members;
    if (joined.length > 0) core.sendNotes(true);
    for (const one of left) {
      const { nodeId, reason } = one;
      // The ring has changed. Until the new one is announced, its quorum is unknown, and nothing counts as
      // committed.
      if (reason === LeaveReason.NODEDOWN) core.ring.isQuorate = false;
      core.hellos.received.delete(nodeId);
      core.commitTracker.drop(nodeId);
      core.notes.left(one);
      core.transfers.left(nodeId);
      const joins = core.phase === 'joining';
      // Another process of that node may have left, while the one that joins is still there.
      if (reason !== LeaveReason.NODEDOWN && (joins || core.takesChanges) && !core.ring.hasNode(nodeId))
        core.joiners.settle(nodeId);
      // The end of a process is a change with a place in the order. The loss of a node changes the ring
      // instead.
      if (reason !== LeaveReason.NODEDOWN && core.takesChanges) this.#changes.applyLeave(one);
      else if (reason !== LeaveReason.NODEDOWN && joins) core.transfers.keepLeave(one);
      else core.hellos.recordGone(nodeId, reason);
    }
    if (core.phase === 'active') {
      if (left.length > 0) core.offerSnapshots();
      return;
    }
    if (core.phase === 'out' || !core.ring.exists || core.takesChanges) return;
    // Members without a state send a new hello at every change, and drop the old ones. So all of them know
    // the same hellos in the same order. A member that waits for a snapshot need not: some member has a
    // state.
    const { isExpecting } = core.transfers;
    if (left.length === 0 && (joined.length === 0 || isExpecting)) return;
    if (!isExpecting && core.previous.former !== null) {
      core.become('introducing');
      core.restoreFormer();
    }
    this.#agreement.startHelloRound();
  }

  ringChanged(ring: RingId, nodes: readonly number[], quorate: boolean): void {
    const core = this.#core;
    const isAnother = core.ring.announced(ring, nodes, quorate, core.agreedRing);
    if (core.phase === 'out') return;
    if (!isAnother) {
      if (core.phase === 'introducing') this.#agreement.decide();
      return;
    }
    core.hellos.othersTakePart = false;
    core.commitTracker.dropAll();
    this.#changes.dropEarly();
    if (core.phase !== 'active' && core.phase !== 'introducing') core.state = null;
    core.become('introducing');
    core.restoreFormer();
    this.#agreement.forgetFoundingInput();
    core.transfers.reset();
    core.notes.forget();
    core.sendNotes(true);
    this.#agreement.startHelloRound();
  }

  deliver(sender: GroupMember, bytes: Uint8Array): void {
    const core = this.#core;
    if (core.phase === 'out') return;
    const message = decodeMessage(bytes, sender);
    if (typeof message === 'string') return this.#unreadable(sender, message);
    if (!sameRing(message.ring, core.ring.id)) {
      this.counters.otherRing++;
      return;
    }
    if (message.position > 0 && sender.nodeId !== this.self.nodeId) core.hellos.othersTakePart = true;
    if (core.phase === 'active' && message.position > 0 && sender.nodeId !== this.self.nodeId) {
      // A member that takes part has sent READY, or has decided together with this member. The position of
      // any other would acknowledge marks that it does not have.
      const presence = core.state?.nodes.get(sender.nodeId)?.presence ?? Presence.ABSENT;
      if (presence === Presence.ABSENT) this.counters.splits++;
      else core.commitTracker.acknowledge(sender.nodeId, message.position);
    }
    this.#dispatch(sender, message);
  }

  #dispatch(sender: GroupMember, message: Message): void {
    const { nodeId } = sender;
    switch (message.kind) {
      case MessageKind.HELLO:
        return this.#agreement.receiveHello(sender, message);
      case MessageKind.ENTRIES:
        return this.#changes.receive(sender, message);
      case MessageKind.POSITIONS:
        return this.#positions(nodeId, message);
      case MessageKind.SNAPSHOT_BEGIN:
        return this.#catchUp.snapshotBegins(nodeId, message);
      case MessageKind.SNAPSHOT:
        return this.#catchUp.snapshotArrives(nodeId, message);
      case MessageKind.REFUSAL: {
        this.#core.receiveNote(sender, message.payload);
        const reason = this.#core.transfers.refusal(message.payload);
        if (reason !== null) this.#core.refuse(reason);
      }
    }
  }

  #unreadable(sender: GroupMember, why: Unreadable): void {
    this.counters.unreadable++;
    if (why !== Unreadable.NEWER || !this.#mayTakePart(sender)) return;
    this.#core.refuse(`node ${sender.nodeId} uses a newer version of the protocol: upgrade this daemon`);
  }

  /**
   * Whether the message may come from the node's daemon: the node takes part in the log, and the process that
   * the state knows is not in the group any more.
   */
  #mayTakePart({ nodeId, pid }: GroupMember): boolean {
    const node = this.#core.state?.nodes.get(nodeId);
    if (node === undefined || node.pid === pid) return node !== undefined;
    return !this.#core.ring.members.some((one) => one.nodeId === nodeId && one.pid === node.pid);
  }

  #positions(nodeId: number, message: Message): void {
    const core = this.#core;
    const positions = decodePositions(message.payload);
    if (positions === null) {
      this.counters.malformed++;
      return;
    }
    if (core.phase !== 'active' || nodeId === this.self.nodeId) return;
    if (nodeId === this.writer) core.commitTracker.writerReported(positions);
    core.listener.applied(0);
  }

  #sendPositions(): void {
    const positions = this.writer === this.self.nodeId ? this.#core.commitTracker.ownDisk : NO_POSITIONS;
    this.#core.emit(MessageKind.POSITIONS, encodePositions(positions));
  }
}
