import type { RegionBitmap } from '@dmlog/bitmap';
import { Notes } from '../membership/notes.js';

/**
 * Switches and callbacks by which the daemon controls a replica (`Replica.controls`), for decisions outside
 * the replicated state, such as fencing. The daemon reads and sets them after each step. The defaults hold
 * nothing back.
 */
export class ReplicaControls {
  readonly notes = new Notes();
  /**
   * Called when the state continues in a new ring, before anything is answered there, with the nodes that are
   * presumed dead without proof. `hasWriterStayed`: none of them can be writing the image. Must not call the
   * replica.
   */
  onRing: (lost: readonly number[], hasWriterStayed?: boolean) => void = () => {};
  /** Called when the group refuses this node. Must not call the replica. */
  onRefused: () => void = () => {};
  /** Whether this node may begin a core log now. After a no it asks again at each tick. Must not call the replica. */
  mayFoundCore: () => boolean = () => true;
  /** While there is a reason here, this node's kernel gets no region to recover. */
  readonly recoveryHolds = new Set<string>();
  /** Requests for work, and about regions that are out of sync, are left unanswered for a hold that ends in a moment. */
  defersWork = false;
  /** A FLUSH of new marks is not answered. A write to one leg needs no mark, so it waits as for `holdsOneLeg`. */
  holdsMarks = false;
  /** Every FLUSH fails. Under `handle_errors` the kernel then holds its writes for the next table. */
  failsFlush = false;
  /** The kernel may not write a given-up region, which it would write on the first leg alone. */
  holdsOneLeg = false;
  /**
   * A kernel that may write a given-up region gets the answer that it is in sync, and so writes all legs. It
   * may read any leg then, so each must have every acknowledged write.
   */
  writesAllLegs = false;
  /** Every leg has every acknowledged write. So the kernel may read any leg of a region that is out of sync. */
  readsAnyLeg = false;
  /** The hint stays below the given-up regions, so that the daemon can put their writes off. */
  asksForGivenUp = false;
  /** The kernel gets no region to recover, because the daemon copies (`Replica.copies`). */
  copiesByDaemon = false;
  /** RESUME is not answered, so no I/O of that table begins. */
  holdsResume = false;
  /** The same for a kernel that has reconnected: its RESUME is answered, and its queries wait. */
  holdsReconnect = false;
  /** For a table that was in use before: the regions that its kernel may have written. Null: any. */
  markable: RegionBitmap | null = null;
  /** Has the daemon set {@link markable} again. Null: it cannot. */
  rereadMarkable: (() => void) | null = null;
  /** The regions that were ever dirty, as of this node's last read or write of an image that records them. */
  writtenOnImage: () => RegionBitmap | null = () => null;
  /** The reconnected kernel has written no region before the group had its mark. */
  areMarksDurable = false;
  /** This node joins the group though its mirror is suspended: the daemon needs the group to resume it. */
  joinsSuspended = false;
  /** The daemon has suspended the mirror, and will resume it with a table of this replica or another. */
  isHalted = false;
  /** Why this node gives a joining node no state; null: it does. */
  joinRefusal: (nodeId: number) => string | null = () => null;
  /**
   * The kernel's last request for work was denied by a hold. It asks again with its next I/O, or after a
   * reload.
   */
  wasDeniedWork = false;

  /** @deprecated Use {@link joinRefusal}. */
  get objection(): ReplicaControls['joinRefusal'] {
    return this.joinRefusal;
  }

  set objection(value: ReplicaControls['joinRefusal']) {
    this.joinRefusal = value;
  }
}
