import { bitmapBytes } from '@dmlog/bitmap';
import { LEASE_MAX } from '../agreed/leases.js';
import { LINEAGE_MAX } from '../agreed/state.js';

/* The offsets in the memory of a `StateCopy`, in 32-bit words. The comment of that class has the table. */

/** Nodes that a copy has room for, at most and at least; with more of them there is no copy. */
const NODES_MAX = 16;
const NODES_MIN = 4;

/**
 * Limit on the bytes of all nodes' marks. A large log has room for fewer nodes, but for `NODES_MIN` at least.
 */
const MARK_BYTES_MAX = 64 << 20;

/** Nodes that a copy of a log of so many regions has room for. */
export function copyNodes(regionCount: number): number {
  const bytes = Math.max(bitmapBytes(regionCount), 1);
  return Math.min(NODES_MAX, Math.max(NODES_MIN, Math.floor(MARK_BYTES_MAX / bytes)));
}

/** Words that one step may change without the copy being invalid meanwhile. */
export const JOURNAL_PAIRS = 2048;

export const CONTROL = { valid: 0, pairs: 1, check: 2, tail: 3 } as const;
export const CONTROL_WORDS = 4;
export const JOURNAL_WORDS = 2 * JOURNAL_PAIRS;
export const AT = {
  digest: 0,
  position: 1,
  hash: 3,
  agreedRing: 5,
  searchFrom: 8,
  writer: 10,
  inSync: 11,
  suspect: 12,
  givenUp: 13,
  assumedInSync: 14,
  epoch: 15,
  generation: 16,
} as const;
/** Bitmaps of the state itself. The bitmaps of the nodes' marks follow. */
export const STATE_BITMAPS = 4;
/** u32 epoch (0: none), u64 position at its end. */
export const FIRST_EPOCH = 17;
export const EPOCH_WORDS = 3;
export const FIRST_NODE = FIRST_EPOCH + LINEAGE_MAX * EPOCH_WORDS;
/**
 * u32 id, 4 words boot id, flags as in a snapshot, number of marks, number of runs of leases, the runs: first
 * region and length.
 */
export const NODE = { id: 0, bootId: 1, flags: 5, marks: 6, runs: 7, firstRun: 8 } as const;
export const NODE_WORDS = NODE.firstRun + 2 * LEASE_MAX;
export const HEAD_WORDS = FIRST_NODE + NODES_MAX * NODE_WORDS;
/**
 * Joiners that a copy has room for, behind all bitmaps: u32 id (0: none), u32 nonce. A copy of a version
 * without them is too short, and is not used.
 */
export const JOINERS_MAX = NODES_MAX;
export const JOINER_WORDS = 2;
