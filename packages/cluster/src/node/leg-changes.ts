/** The entries that a node submits when the legs of a mirror change, or are found to differ. */

import { cloneBitmap, RegionBitmap } from '@dmlog/bitmap';
import { bootIdWords, type Entry, EntryType, entry, regionEntries, runEntries } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { ImageWriter } from '../image/image-writer.js';
import type { Member } from '../membership/member.js';
import type { Replica } from './replica.js';

interface ReplicaView extends Pick<Replica, 'mirror'> {
  readonly state: Pick<
    ReplicatedState,
    'regionCount' | 'position' | 'clean' | 'inSync' | 'stale' | 'needReload' | 'nodes'
  > | null;
  readonly member: Pick<Member, 'self' | 'committed' | 'submit'> | null;
  readonly image: { readonly record: Pick<ImageWriter['record'], 'untouched'> } | null;
}

/**
 * The writer makes regions dirty that a leg lacks: all for a new leg, else those that missing legs have
 * missed. Returns a check that is true once that cannot be lost any more. Call the check after each step.
 *
 * @param unwritten regions that hold no data, which a new leg does not lack either.
 */
export function doubtLacking(
  { member, state, image }: ReplicaView,
  isNew: boolean,
  unwritten: RegionBitmap | null = null,
): () => boolean {
  if (member === null || state === null) return () => false;
  unwritten?.and(state.clean);
  const kept = isNew ? unwritten : (image?.record.untouched ?? null);
  const lacking = cloneBitmap(state.clean);
  if (kept !== null) lacking.andNot(kept);
  member.submit([...runEntries(EntryType.FOUND_DIRTY, lacking), entry(EntryType.REQUEST_ACKS)]);
  let isOutOfSync: (() => boolean) | null = null;
  let position: number | null = null;
  return () => {
    if (state.clean.count > (kept?.count ?? 0)) return false;
    isOutOfSync ??= giveUpSuspect(member, state);
    if (!isOutOfSync()) return false;
    position ??= state.position;
    return member.committed >= position;
  };
}

/**
 * Suspect regions stay in sync while any node awaits its reload. A kernel could then read them from the added leg.
 * Returns a check that is true once they are out of sync.
 */
function giveUpSuspect(
  member: NonNullable<ReplicaView['member']>,
  { stale: suspect, nodes }: NonNullable<ReplicaView['state']>,
): () => boolean {
  if (suspect.count === 0) return () => true;
  const self = nodes.get(member.self.nodeId);
  if (self === undefined) return () => false;
  const regions = cloneBitmap(suspect);
  const givenUp = runEntries(EntryType.BROUGHT_GIVEN_UP, regions, bootIdWords(self.bootId));
  member.submit([...givenUp, entry(EntryType.REQUEST_ACKS)]);
  return () => {
    regions.and(suspect);
    return regions.count === 0;
  };
}

/** This node's suspended table will not be resumed, so recovery need not wait for its reload. */
export function retireTable({ member, state, mirror }: ReplicaView): void {
  if (mirror === 'suspended' && member !== null && state?.needReload.has(member.self.nodeId) === true)
    member.submit([entry(EntryType.SUSPENDED, [0])]);
}

/**
 * The legs differ in these runs of regions, first and last of each. The regions become suspect, marked or
 * not. Returns a check that is true from then until they are copied.
 */
export function doubtRegions(
  replica: ReplicaView,
  runs: readonly (readonly [number, number])[],
): () => boolean {
  const isTrusted = (region: number): boolean => {
    const { state } = replica;
    // A program's own state has only the released name of `suspect`.
    return state === null || (state.inSync.get(region) && !state.stale.get(region));
  };
  const regions = runs
    .flatMap(([first, last]) => Array.from({ length: last + 1 - first }, (_, i) => first + i))
    .filter(isTrusted);
  const last = regions.at(-1);
  if (last !== undefined) replica.member?.submit(regionEntries(EntryType.FAILED, regions));
  return () => last === undefined || !isTrusted(last);
}

/** The entries that make all marked regions suspect. */
export function doubtMarked(state: ReplicatedState): Entry[] {
  const regions = cloneBitmap(state.inSync);
  regions.andNot(state.clean);
  regions.andNot(state.suspect);
  const marked: number[] = [];
  for (let r = regions.nextOne(0); r >= 0; r = regions.nextOne(r + 1)) marked.push(r);
  return regionEntries(EntryType.FAILED, marked);
}

/** The entries that make all regions suspect that are in sync. */
export const doubtInSync = ({ inSync }: ReplicatedState, bootId: string): Entry[] =>
  runEntries(EntryType.BROUGHT_DOUBTS, cloneBitmap(inSync), bootIdWords(bootId));

/** The entries that give these regions up. A live node keeps their leases until its copies have ended. */
export function giveUp(
  { regionCount }: ReplicatedState,
  regions: readonly number[],
  bootId: string,
): Entry[] {
  if (regions.length === 0) return [];
  const bitmap = new RegionBitmap(regionCount);
  for (const region of regions) bitmap.set(region);
  return runEntries(EntryType.BROUGHT_GIVEN_UP, bitmap, bootIdWords(bootId));
}
