/**
 * What a replicated log needs of a group of processes: one agreed order of messages and membership changes,
 * virtual synchrony, and quorum. Neither safe delivery nor merging is promised: those are the replicated
 * log's own work (docs/internals/cluster-protocol.md).
 *
 * Modelled on corosync's CPG (cpg_overview(8)); `corosyncGroup` and `SimulatedNetwork` implement it and run
 * the same compliance suite.
 */

/** One process in the group. Not an incarnation: a later process may bear the same numbers. */
export interface GroupMember {
  /** Node id, 1..2^32-1. */
  readonly nodeId: number;
  readonly pid: number;
}

/** Why a member left. */
export const LeaveReason = {
  /** The process left by itself. */
  LEAVE: 1,
  /** The process's node is out of reach. The group cannot know whether it crashed or is cut off. */
  NODEDOWN: 2,
  /** The process ended, or its group engine did. The node's kernel may still be writing. */
  PROCDOWN: 3,
} as const;
export type LeaveReason = (typeof LeaveReason)[keyof typeof LeaveReason];

/** Why a member joined. */
export const JoinReason = {
  /** The process joined by itself. */
  JOIN: 1,
  /** The process's node came into reach. Its state is unknown. Either side may have been away. */
  NODEUP: 2,
} as const;
export type JoinReason = (typeof JoinReason)[keyof typeof JoinReason];

/** A member that has left the group, and why. */
export interface LeftMember extends GroupMember {
  readonly reason: LeaveReason;
}

/** A member that has joined the group, and why. */
export interface JoinedMember extends GroupMember {
  readonly reason: JoinReason;
}

/**
 * A ring's seq exceeds the highest seq that any of its nodes has seen by this step, as in corosync
 * (totemsrp). If two rings are exactly one step apart, no node was in another ring in between.
 */
export const RING_SEQ_STEP = 4;

/**
 * Identity of a ring: the nodes that can reach each other between two changes. Two sides of a partition have
 * different ones.
 */
export interface RingId {
  /** The ring's representative. */
  readonly nodeId: number;
  /** Grows with every ring that a node takes part in; below 2^53. */
  readonly seq: number;
}

/**
 * Events of one group, delivered one after the other in the agreed order, never from inside a call of the
 * group's own methods.
 *
 * At a join: a {@link confchg} with this process in `joined` comes first, then {@link ring}, then messages.
 * At a change of the ring: `confchg` with the processes that left (if any; seldom several of them, with
 * different reasons), `confchg` with the processes that joined (if any), `ring`; no message in between. The
 * same (node, pid) may be in both: that process, or the local one, was away. A ring is announced with its
 * quorum, before its first message. A new ring may have the same nodes and members as the one before. A
 * process' own departure is not shown to it. An exception in a handler is a bug of the application and ends
 * the process' group membership: it is reported by `died`.
 */
export interface GroupHandlers {
  /** A message, also from this process. `bytes` is valid until the handler returns. */
  deliver(sender: GroupMember, bytes: Uint8Array): void;
  /** `members` as of now, sorted by node id, then pid. Either `left` or `joined` is empty. */
  confchg(
    members: readonly GroupMember[],
    left: readonly LeftMember[],
    joined: readonly JoinedMember[],
  ): void;
  /**
   * A new ring, or the same one whose quorum changed. `nodes`: every node of the ring, in the group or not,
   * ascending.
   */
  ring(ring: RingId, nodes: readonly number[], quorate: boolean): void;
  /** {@link OrderedGroup.send} takes messages again after it returned false. */
  drain(): void;
  /**
   * The group engine is gone, or this process was thrown out. Nothing follows. Join anew with another group
   * object, as another member.
   */
  died(error: Error): void;
}

/** One membership of one group. It is used once: after `leave`, `close` or `died` it cannot be used again. */
export interface OrderedGroup {
  readonly self: GroupMember;
  /** Largest message, in bytes. */
  readonly maxMessageBytes: number;
  /**
   * Gives one message to the order; `bytes` is copied. False: the bounded queue of messages on their way is
   * full, and nothing was taken. Wait for `drain`. Messages of one sender keep their order. A message
   * accepted while the ring changes may be delivered in a later ring, to all or to some of its members. If
   * this process is cut off, only its side may get the message. This process gets it in any case, while it
   * lives and has not left. Throws a RangeError for a message that is too large, and an error after `leave`,
   * `close` or `died`.
   */
  send(bytes: Uint8Array): boolean;
  /**
   * Leaves the group. The leave is ordered after all messages sent before. Resolves when the group was left
   * or the engine is gone. No event follows.
   */
  leave(): Promise<void>;
  /**
   * Ends without leaving, as a dying process does: others see PROCDOWN. No event follows. Safe at any time,
   * twice too. Resolves when the engine knows, so that a later join is ordered after this end. Also resolves
   * if the engine does not answer for a second. Never rejects.
   */
  close(): Promise<void>;
}

/**
 * Joins the group `name` (1 to 127 printable ASCII characters). No event comes before the promise is
 * fulfilled. Rejects with an error that says what to do when it cannot.
 */
export interface JoinGroup {
  (name: string, handlers: GroupHandlers): Promise<OrderedGroup>;
  /**
   * Does in advance the slow parts of a join that other members do not see. The next join of each group in
   * `names` is then short. What cannot be done now is left to the join. Never rejects. Resolves with a
   * function that gives back what no join has used so far. Absent where nothing takes time.
   */
  readonly prepare?: (names: readonly string[]) => Promise<() => void>;
}

/**
 * Longest name of a group, in characters: one below what CPG stores, because node changes compare names as C
 * strings (cpg.c).
 */
export const GROUP_NAME_CHARACTERS_MAX = 127;

/** Throws a RangeError unless `name` is 1 to {@link GROUP_NAME_CHARACTERS_MAX} printable ASCII characters. */
export function checkGroupName(name: string): void {
  if (name.length >= 1 && name.length <= GROUP_NAME_CHARACTERS_MAX && /^[\x20-\x7e]+$/.test(name)) return;
  throw new RangeError(
    `group name ${JSON.stringify(name)}: 1 to ${GROUP_NAME_CHARACTERS_MAX} printable ASCII characters are allowed`,
  );
}
