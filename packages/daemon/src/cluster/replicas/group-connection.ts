import { type JoinGroup, LeaveReason, type LeftMember } from '@dmlog/cluster';
import { groupNameOf } from '@dmlog/mirrors/internal';
import type { Logger } from '../../base/logging.js';
import { Membership, type MembershipEvents } from './membership.js';

export interface GroupConnectionInit {
  readonly uuid: string;
  readonly joinGroup: JoinGroup;
  /** By group name: resolves when this process has left the group. */
  readonly groupExits: Map<string, Promise<void>>;
  readonly logger: Logger;
}

/**
 * The connection of one replica to the group of its log. Replicas of one log take turns, because a process
 * can be in a group only once.
 */
export class GroupConnection {
  readonly name: string;
  readonly #init: GroupConnectionInit;
  readonly #groupExits: Map<string, Promise<void>>;
  /** Nodes that went from the group since it was joined, and how. */
  readonly #departures = new Map<number, LeftMember['reason']>();
  #membership: Membership | null = null;

  constructor(init: GroupConnectionInit) {
    this.#init = init;
    this.#groupExits = init.groupExits;
    this.name = groupNameOf(init.uuid);
  }

  get isTaken(): boolean {
    return this.#membership !== null;
  }

  /** Messages that the group has not taken yet. */
  get waitingCount(): number {
    return this.#membership?.waitingCount ?? 0;
  }

  /** Nodes that went from the group without leaving it. */
  get vanished(): number[] {
    return [...this.#departures].filter(([, reason]) => reason !== LeaveReason.LEAVE).map(([node]) => node);
  }

  /** Joins the group after the previous replica has left it. */
  join(events: MembershipEvents): void {
    const { uuid, joinGroup, logger } = this.#init;
    this.#departures.clear();
    this.#membership?.close();
    const before = this.#groupExits.get(this.name) ?? Promise.resolve();
    const membership: Membership = new Membership(this.name, joinGroup, before, {
      joined: (self) => {
        logger.info({ uuid, group: this.name, nodeId: self.nodeId }, 'group joined');
        events.joined(self);
      },
      confchg: (members, left, joined) => {
        for (const { nodeId, reason } of left) this.#departures.set(nodeId, reason);
        for (const { nodeId } of joined) this.#departures.delete(nodeId);
        events.confchg(members, left, joined);
      },
      ring: (ring, nodes, quorate) => {
        logger.info({ uuid, ring, nodes, quorate }, 'the ring of the group');
        events.ring(ring, nodes, quorate);
      },
      deliver: (sender, bytes) => events.deliver(sender, bytes),
      lost: (error) => {
        if (this.#membership === membership) this.#membership = null;
        events.lost(error);
      },
    });
    this.#membership = membership;
    const { over } = membership;
    this.#groupExits.set(this.name, over);
    over.then(() => {
      if (this.#groupExits.get(this.name) === over) this.#groupExits.delete(this.name);
    });
  }

  send(messages: readonly Uint8Array[]): void {
    this.#membership?.send(messages);
  }

  /** See `Membership.leave`. */
  leave(when: (run: () => void) => void): void {
    this.#membership?.leave(when);
    this.#membership = null;
  }

  /**
   * Ends the membership as the death of this process would. Resolves when this process has left the group.
   */
  async close(): Promise<void> {
    const membership = this.#membership;
    this.#membership = null;
    await membership?.close();
  }
}
