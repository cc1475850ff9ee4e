import type { TrackedBitmap } from './tracked-bitmap.js';

/** The state of a node's daemon and mirror, as the group sees it. */
export const Presence = {
  /** The node's daemon takes part, and its mirror is live. */
  LIVE: 1,
  /** The node's daemon takes part, and its mirror is suspended: no write or recovery is under way there. */
  SUSPENDED: 2,
  /** The node's daemon does not take part, or has not caught up yet. Its kernel may still be writing. */
  ABSENT: 3,
} as const;
export type Presence = (typeof Presence)[keyof typeof Presence];

/** One node that the log knows. */
export interface NodeState {
  readonly nodeId: number;
  /** Boot id of the node's kernel, 32 hexadecimal digits. */
  readonly bootId: string;
  presence: Presence;
  /**
   * The process by which the node takes part; 0: none. The end of any other process on the node does not
   * affect its presence.
   */
  pid: number;
  /** The node was presumed dead, and is back with marks from its own history. */
  returning: boolean;
  /** The node takes part, and the state had no record of its kernel's boot id when it joined. */
  stranger: boolean;
  /** Regions that the node's kernel may be writing, or wrote a moment ago. */
  readonly marks: TrackedBitmap;
  /** Regions that this node alone may recover, in the order they were leased. */
  leases: number[];
}
