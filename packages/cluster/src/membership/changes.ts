import { applyEntries } from '../agreed/apply.js';
import { DEPARTED, decodeEntries, type Entry, EntryType } from '../agreed/entries.js';
import { Presence } from '../agreed/node-state.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { GroupMember, LeftMember } from '../group/contract.js';
import { leaveState } from './decide.js';
import type { MemberCore } from './member-core.js';
import { copyMessage, type Message } from './messages.js';

/**
 * Applies ordered entries and ends of processes to a member's state, and records when the member has to
 * acknowledge its position.
 */
export class Changes {
  /** Messages of this ring that came before the members had decided which state continues. */
  #early: { sender: GroupMember; message: Message }[] = [];
  /** This node's former state is part of the history that has arrived. */
  resumes = false;
  readonly #core: MemberCore;

  constructor(core: MemberCore) {
    this.#core = core;
  }

  /** This member's state was chosen: applies the messages that came before that was decided. */
  applyEarly(): void {
    const early = this.#early;
    this.#early = [];
    for (const { sender, message } of early) this.apply(sender, message);
  }

  dropEarly(): void {
    this.#early = [];
  }

  receive(sender: GroupMember, message: Message): void {
    const core = this.#core;
    if (core.phase === 'active') return this.apply(sender, message);
    if (core.phase === 'introducing') {
      // The payload is a view that is valid only during this event.
      if (core.state !== null) this.#early.push({ sender, message: copyMessage(message) });
      return;
    }
    if (core.takesChanges) this.apply(sender, message);
    else if (core.phase === 'joining') core.transfers.keep(sender, message);
  }

  apply(sender: GroupMember, message: Message): void {
    const core = this.#core;
    const { nodeId } = sender;
    const state = core.state as ReplicatedState;
    const entries = decodeEntries(message.payload, state.regionCount);
    const own = nodeId === core.self.nodeId && message.nonce === core.init.nonce;
    if (entries === null) {
      core.counters.malformed++;
    } else {
      applyEntries(state, sender, entries, message.payload);
      if (core.phase === 'active') core.listener.entered(state, nodeId, entries, message.payload);
      this.#recordEntries(nodeId, entries, own);
    }
    const settled = own && core.outgoing.settle(message.number);
    if (core.phase === 'active') core.listener.applied(settled ? message.number : 0);
  }

  #recordEntries(nodeId: number, entries: readonly Entry[], own: boolean): void {
    const core = this.#core;
    for (const { type } of entries) {
      if (type === EntryType.READY) {
        core.transfers.waiting.delete(nodeId);
        core.joiners.settle(nodeId);
        core.isAckPending = true;
        if (own && core.phase === 'joining') {
          core.become('active');
          core.agreedRing = core.ring.id;
          const resumed = this.resumes;
          const pendingClears = core.pendingClears?.regions ?? null;
          core.activated({ replaced: true, founded: false, resumed, overtaken: false, pendingClears });
          core.offerSnapshots();
        }
      } else if (type === EntryType.MARK && !own && this.#mustAcknowledge(nodeId)) {
        core.isAckPending = true;
      } else if (type === DEPARTED) {
        core.isAckPending = true;
      } else if (type === EntryType.TRANSFER_WRITER || (type === EntryType.REQUEST_ACKS && !own)) {
        // A new writer changes which member acknowledges marks, so those just before the transfer might get
        // no acknowledgement.
        core.isAckPending = true;
      }
    }
  }

  /**
   * Whether this member has to acknowledge the sender's marks. For a disk log the writer does so, once they
   * are on the image. Else it is the lowest of the other nodes.
   */
  #mustAcknowledge(nodeId: number): boolean {
    const core = this.#core;
    const writer = core.writer;
    if (core.init.geometry.kind === 'disk' && nodeId !== writer) return false;
    const state = core.state;
    if (state === null) return false;
    let lowest = 0;
    for (const node of state.nodes.values()) {
      if (node.nodeId === nodeId || node.presence === Presence.ABSENT) continue;
      if (lowest === 0 || node.nodeId < lowest) lowest = node.nodeId;
    }
    return lowest === core.self.nodeId;
  }

  applyLeave({ nodeId, pid, reason }: LeftMember): void {
    const core = this.#core;
    const state = core.state as ReplicatedState;
    const node = state.nodes.get(nodeId);
    // This was another process of the node. Its daemon is still there.
    if (node === undefined || (node.pid !== 0 && node.pid !== pid)) return;
    state.position++;
    state.hash.mix(nodeId);
    state.hash.mix(reason);
    leaveState(state, nodeId, reason);
    core.isAckPending = true;
    core.listener.applied(0);
  }
}
