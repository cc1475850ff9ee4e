/**
 * Which node copies a given-up region to the stale legs (rule: no recovery under a write). Such a region cannot be
 * leased. Kernels write it once it is copied, so a second copy could bring old data back. Pure.
 */
import * as z from 'zod';

/** Beyond this many, a node forgets the regions that its kernel does not write. */
const COPIED_MAX = 4096;

/** The note that each node sends to the others. */
export const ClaimNote = z.object({
  /** Grows with each change, so that a node recognises its latest note. */
  serial: z.number(),
  /** The region that this node is copying, or wants to copy. */
  claim: z.number().nullable(),
  /** The regions that this node's kernel may write, oldest first. The stale legs were offered each. */
  copied: z.array(z.number()),
  /**
   * Some daemon has lost its list, and its kernel may still be writing those regions. So no claimed region is copied
   * any more. Each node repeats this until none is given up.
   */
  hasLostClaims: z.literal(true).optional(),
});
export type ClaimNote = z.infer<typeof ClaimNote>;

export const NO_CLAIMS: ClaimNote = { serial: 0, claim: null, copied: [] };

/** Another node whose kernel may have a live table. */
export interface ClaimPeer {
  readonly nodeId: number;
  /** Null: its daemon is away, and this node has never heard it. */
  readonly note: ClaimNote | null;
}

/** `yield`: withdraw the claim. `adopt`: another node has copied the region. */
export type ClaimStep = 'yield' | 'wait' | 'adopt' | 'copy';

/**
 * The next step of a node that needs `region` and has not begun to copy it. Of two claims the higher node's yields.
 *
 * @param isHeard the group has ordered this node's claim, so every later claim finds it.
 */
export function claimStep(
  region: number,
  nodeId: number,
  isHeard: boolean,
  peers: readonly ClaimPeer[],
): ClaimStep {
  if (peers.some(({ note }) => note?.copied.includes(region))) return isHeard ? 'adopt' : 'wait';
  const rivals = peers.filter(({ note }) => note === null || note.claim === region);
  if (rivals.some((rival) => rival.nodeId < nodeId)) return 'yield';
  return isHeard && rivals.length === 0 ? 'copy' : 'wait';
}

export function withCopied(
  copied: readonly number[],
  region: number,
  isMarked: (region: number) => boolean,
): number[] {
  const excess = copied.length + 1 - COPIED_MAX;
  return [...copied.filter((one, i) => i >= excess || isMarked(one)), region];
}
