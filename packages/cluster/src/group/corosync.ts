import type { CpgChange, CpgGroup, CpgHandlers, CpgOptions, CpgRing } from 'corosync-cpg-napi';
import {
  checkGroupName,
  type GroupHandlers,
  type GroupMember,
  type JoinedMember,
  type JoinGroup,
  JoinReason,
  LeaveReason,
  type LeftMember,
  type OrderedGroup,
} from './contract.js';

/** Settings of the binding, but the group's name. */
export type CorosyncGroupOptions = Omit<CpgOptions, 'group' | 'handlers' | 'quorum'>;

const NO_QUORUM =
  'corosync has no quorum provider: add "quorum { provider: corosync_votequorum }" to corosync.conf on every node, and restart it';

/**
 * `cpg_reason_t` (corosync/cpg.h) to the contract's reasons. An unknown reason counts as the worse of the
 * two.
 */
const LEFT: Readonly<Record<number, LeaveReason>> = {
  2: LeaveReason.LEAVE,
  3: LeaveReason.NODEDOWN,
  5: LeaveReason.PROCDOWN,
};
const JOINED: Readonly<Record<number, JoinReason>> = { 1: JoinReason.JOIN, 4: JoinReason.NODEUP };

/** Connections that are opened beforehand at most: each takes 6 MB of `/dev/shm` while it waits. */
const PREPARED_MAX = 32;

/**
 * Groups of corosync on this host. The binding is loaded at the first join, so that this package works where
 * there is no corosync. There the join rejects with the binding's error, which says what to install or start.
 *
 * @example
 * const join = corosyncGroup();
 * const group = await join('dmlog', handlers);
 */
export function corosyncGroup(options: CorosyncGroupOptions = {}): JoinGroup {
  const prepared = new Map<string, CorosyncMembership>();
  const join = async (name: string, handlers: GroupHandlers): Promise<OrderedGroup> => {
    checkGroupName(name);
    // Taken before the first await, so that it cannot be given back meanwhile.
    const ready = prepared.get(name);
    prepared.delete(name);
    const membership = ready?.isDead === false ? ready : await CorosyncMembership.open(name, options);
    await membership.join(handlers);
    return membership;
  };
  const prepare = async (names: readonly string[]): Promise<() => void> => {
    const opened = new Map<string, CorosyncMembership>();
    const open = async (name: string): Promise<void> => {
      const membership = await CorosyncMembership.open(name, options);
      if (prepared.has(name)) return membership.close();
      opened.set(name, membership);
      prepared.set(name, membership);
    };
    // A connection that fails here fails again at the join, which reports why.
    await Promise.all(names.slice(0, PREPARED_MAX).map((name) => open(name).catch(() => undefined)));
    return () => {
      for (const [name, membership] of opened) {
        if (prepared.get(name) !== membership) continue;
        prepared.delete(name);
        void membership.close();
      }
    };
  };
  return Object.assign(join, { prepare });
}

/**
 * Adds what the contract asks for and the binding lacks. No event comes before the caller knows of the join.
 * A process does not see its own end. No handler throws into the binding.
 */
class CorosyncMembership implements OrderedGroup {
  #handlers: GroupHandlers | null = null;
  #group: CpgGroup | null = null;
  /** Events from before the caller had the group. Null: it has. */
  #early: ((handlers: GroupHandlers) => void)[] | null = [];
  #leaving: Promise<void> | null = null;
  #ended = false;
  #isDead = false;

  private constructor() {}

  /** Connects to corosync, without joining any group. */
  static async open(name: string, options: CorosyncGroupOptions): Promise<CorosyncMembership> {
    const { openCpg } = await import('corosync-cpg-napi');
    const membership = new CorosyncMembership();
    const group = await openCpg({ ...options, group: name, handlers: membership.#events() });
    if (!group.hasQuorum) {
      await group.close();
      throw new Error(NO_QUORUM);
    }
    membership.#group = group;
    return membership;
  }

  /** The connection has ended before a join used it. */
  get isDead(): boolean {
    return this.#isDead;
  }

  /** Once. The caller gets the group in the same turn of the event loop; the events begin with the next. */
  async join(handlers: GroupHandlers): Promise<void> {
    this.#handlers = handlers;
    const group = this.#joinedGroup;
    try {
      await group.join();
    } catch (error) {
      await group.close();
      throw error;
    }
    setImmediate(() => {
      const early = this.#early ?? [];
      this.#early = null;
      for (const event of early) this.#emit(event);
    });
  }

  #events(): CpgHandlers {
    const emitRing = (ring: CpgRing) =>
      this.#emit((handlers) =>
        handlers.ring({ nodeId: ring.nodeId, seq: ring.seq }, ring.nodes, ring.quorate === true),
      );
    return {
      deliver: (nodeId, pid, bytes) => this.#emit((handlers) => handlers.deliver({ nodeId, pid }, bytes)),
      confchg: ({ members, left, joined }) => {
        if (left.some((one) => this.#isSelf(one))) return;
        this.#emit((handlers) => handlers.confchg(members, left.map(leftMember), joined.map(joinedMember)));
      },
      ring: emitRing,
      quorum: emitRing,
      drain: () => this.#emit((handlers) => handlers.drain()),
      died: (error) => {
        this.#isDead = true;
        if (this.#leaving === null) this.#emit(() => this.#die(error));
      },
    };
  }

  get self(): GroupMember {
    return this.#joinedGroup.self;
  }

  get maxMessageBytes(): number {
    return this.#joinedGroup.maxMessageBytes;
  }

  send(bytes: Uint8Array): boolean {
    if (this.#ended || this.#leaving !== null) throw new Error('this group was left or closed');
    if (bytes.length > this.maxMessageBytes)
      throw new RangeError(`message of ${bytes.length} bytes: ${this.maxMessageBytes} at most`);
    return this.#joinedGroup.send(bytes);
  }

  leave(): Promise<void> {
    if (this.#leaving !== null) return this.#leaving;
    if (this.#ended) return Promise.resolve();
    const ended = () => {
      this.#ended = true;
    };
    // The binding rejects only when corosync is gone or was closed meanwhile: the group is left all the same.
    this.#leaving = this.#joinedGroup.leave().then(ended, ended);
    return this.#leaving;
  }

  close(): Promise<void> {
    this.#ended = true;
    return this.#joinedGroup.close();
  }

  get #joinedGroup(): CpgGroup {
    return this.#group!;
  }

  #isSelf(member: GroupMember): boolean {
    return this.#group !== null && member.nodeId === this.self.nodeId && member.pid === this.self.pid;
  }

  #emit(event: (handlers: GroupHandlers) => void): void {
    const handlers = this.#handlers;
    if (this.#early !== null || handlers === null) {
      this.#early?.push(event);
      return;
    }
    if (this.#ended) return;
    try {
      event(handlers);
    } catch (thrown) {
      if (this.#ended) return;
      void this.close();
      handlers.died(thrown instanceof Error ? thrown : new Error(String(thrown)));
    }
  }

  #die(error: Error): void {
    this.#ended = true;
    this.#handlers?.died(error);
  }
}

function leftMember({ nodeId, pid, reason }: CpgChange): LeftMember {
  return { nodeId, pid, reason: LEFT[reason] ?? LeaveReason.NODEDOWN };
}

function joinedMember({ nodeId, pid, reason }: CpgChange): JoinedMember {
  return { nodeId, pid, reason: JOINED[reason] ?? JoinReason.NODEUP };
}
