/** What the group has to hear when the legs of a mirror change while all its tables are suspended. */
import { RegionBitmap } from '@dmlog/bitmap';
import { EntryType, entry, runEntries } from '../agreed/entries.js';
import type { Replica } from './replica.js';

/**
 * The writer makes regions dirty that a leg lacks: all for a new leg, else those that missing legs have missed.
 * Returns a check that is true once that cannot be lost any more. Call the check after each step.
 */
export function doubtLacking({ member, state, image }: Replica, isNew: boolean): () => boolean {
  if (member === null || state === null) return () => false;
  const kept = isNew ? null : (image?.record.untouched ?? null);
  const lacking = new RegionBitmap(state.regionCount);
  lacking.copyFrom(state.clean);
  if (kept !== null) lacking.andNot(kept);
  member.submit([...runEntries(EntryType.FOUND_DIRTY, lacking), entry(EntryType.VOUCH)]);
  let position: number | null = null;
  return () => {
    if (state.clean.count > (kept?.count ?? 0)) return false;
    position ??= state.position;
    return member.committed >= position;
  };
}

/** This node's suspended table will not be resumed, so recovery need not wait for its reload. */
export function retireTable({ member, state, mirror }: Replica): void {
  if (mirror === 'suspended' && member !== null && state?.needReload.has(member.self.nodeId) === true)
    member.submit([entry(EntryType.SUSPENDED, [0])]);
}
