import type { TrackedBitmap } from './tracked-bitmap.js';

/** How a node's kernel stands to the log. */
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
   * The process by which the node takes part; 0: none. The fate of its other processes says nothing of the
   * node.
   */
  pid: number;
  /** The node was taken for dead and brings marks along. */
  returning: boolean;
  /** The node takes part, and nothing was known of its kernel when it came. */
  stranger: boolean;
  /** Regions that the node's kernel may be writing, or wrote a moment ago. */
  readonly marks: TrackedBitmap;
  /** Regions that this node alone may recover, in the order they were leased. */
  leases: number[];
}
