import type {
  GroupHandlers,
  GroupMember,
  JoinedMember,
  JoinGroup,
  LeftMember,
  OrderedGroup,
  RingId,
} from '@dmlog/cluster';

/** Events of a membership. `joined` comes first, and nothing after `lost`, `leave` or `close`. */
export interface MembershipEvents {
  joined(self: GroupMember): void;
  confchg(
    members: readonly GroupMember[],
    left: readonly LeftMember[],
    joined: readonly JoinedMember[],
  ): void;
  ring(ring: RingId, nodes: readonly number[], quorate: boolean): void;
  deliver(sender: GroupMember, bytes: Uint8Array): void;
  /** The group could not be joined, or its engine is gone. */
  lost(error: Error): void;
}

/**
 * One membership in a group, from the request to join to the end. Events wait until the caller knows its own
 * id, and messages while the group's queue is full.
 */
export class Membership {
  /** Resolves when this membership has certainly ended. */
  readonly over: Promise<void>;
  readonly #events: MembershipEvents;
  #group: OrderedGroup | null = null;
  #early: (() => void)[] | null = [];
  #waiting: Uint8Array[] = [];
  #ended = false;
  #markOver: () => void = () => {};

  /** Joins when `after` resolves, because a process can be in a group only once. */
  constructor(name: string, join: JoinGroup, after: Promise<void>, events: MembershipEvents) {
    this.#events = events;
    this.over = new Promise((resolve) => {
      this.#markOver = resolve;
    });
    after
      .then(() => (this.#ended ? null : join(name, this.#handlers())))
      .then(
        (group) => this.#begin(group),
        (error: unknown) => this.#lost(error instanceof Error ? error : new Error(String(error))),
      );
  }

  /** Messages that the group has not taken yet. */
  get waitingCount(): number {
    return this.#waiting.length;
  }

  /** Gives messages to the group, in order. They are the membership's from now on. */
  send(messages: readonly Uint8Array[]): void {
    for (const message of messages) this.#waiting.push(message);
    this.#flush();
  }

  /**
   * No event follows. What still waits is not sent.
   *
   * @param when calls its argument once the others may learn of it.
   */
  leave(when: (run: () => void) => void): void {
    if (this.#ended) return;
    this.#end();
    const group = this.#group;
    // Not joined yet: `#begin` leaves.
    if (group !== null) when(() => void group.leave().then(this.#markOver, this.#markOver));
  }

  /**
   * Ends the membership as the death of the process would: others see PROCDOWN, and no event follows.
   * Resolves when corosync knows, so that a process that joins after this comes later in the order.
   */
  async close(): Promise<void> {
    if (this.#ended) return;
    this.#end();
    const group = this.#group;
    // Not joined yet: `#begin` leaves.
    if (group === null) return this.over;
    const known = group.close();
    this.#markOver();
    await known;
  }

  #handlers(): GroupHandlers {
    return {
      deliver: (sender, bytes) => {
        if (this.#ended) return;
        if (this.#early === null) return this.#events.deliver(sender, bytes);
        // The view is valid only during the event, so keep a copy.
        const kept = bytes.slice();
        this.#early.push(() => this.#events.deliver(sender, kept));
      },
      confchg: (members, left, joined) => this.#emit(() => this.#events.confchg(members, left, joined)),
      ring: (ring, nodes, quorate) => this.#emit(() => this.#events.ring(ring, nodes, quorate)),
      drain: () => this.#flush(),
      died: (error) => this.#lost(error),
    };
  }

  #begin(group: OrderedGroup | null): void {
    this.#group = group;
    if (group === null) return this.#markOver();
    if (this.#ended) {
      group.leave().then(this.#markOver, this.#markOver);
      return;
    }
    this.#events.joined(group.self);
    const early = this.#early ?? [];
    this.#early = null;
    for (const event of early) this.#emit(event);
    this.#flush();
  }

  #emit(event: () => void): void {
    if (this.#ended) return;
    if (this.#early === null) event();
    else this.#early.push(event);
  }

  #flush(): void {
    const group = this.#group;
    if (group === null || this.#ended) return;
    let sent = 0;
    try {
      while (sent < this.#waiting.length && group.send(this.#waiting[sent] as Uint8Array)) sent++;
    } catch (error) {
      void group.close();
      this.#lost(error as Error);
      return;
    }
    this.#waiting.splice(0, sent);
  }

  #lost(error: Error): void {
    this.#markOver();
    if (this.#ended) return;
    this.#end();
    this.#events.lost(error);
  }

  #end(): void {
    this.#ended = true;
    this.#waiting = [];
    this.#early = [];
  }
}
