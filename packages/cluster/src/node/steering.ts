import { Notes } from '../membership/notes.js';

/**
 * What a daemon adds to a replica for decisions that the replicated state does not make, such as fencing. The
 * daemon reads and sets this after each step. A replica that nobody steers holds nothing back.
 */
export class Steering {
  readonly notes = new Notes();
  /**
   * Called when a ring goes on, before anything is answered in it, with the nodes that it takes for dead
   * without proof. Must not call the replica.
   */
  onRing: (lost: readonly number[]) => void = () => {};
  /** While there is a reason here, this node's kernel gets no region to recover. */
  readonly recoveryHolds = new Set<string>();
  /** A question for work is left unanswered, for a hold that ends in a moment. */
  defersWork = false;
  /** A FLUSH of new marks is not answered. */
  holdsMarks = false;
  /** Every FLUSH fails. Under `handle_errors` the kernel then holds its writes for the next table. */
  failsFlush = false;
  /** The kernel is not let write a given-up region, which it would write on the first leg alone. */
  holdsOneLeg = false;
  /**
   * A kernel that may write a given-up region is told that it is in sync, and so writes all legs. It may read
   * any leg then, so each must have every acknowledged write.
   */
  writesAllLegs = false;
  /** RESUME is not answered, so no I/O of that table begins. */
  holdsResume = false;
  /** This node joins the group though its mirror is suspended: the daemon needs the group to resume it. */
  joinsSuspended = false;
  /** Why this node gives a joining node no state; null: it does. */
  objection: (nodeId: number) => string | null = () => null;
  /** The kernel's last question for work met a hold. It asks again with its next I/O, or after a reload. */
  wasDeniedWork = false;
}
