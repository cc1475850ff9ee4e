import { cloneBitmap, RegionBitmap } from '@dmlog/bitmap';
import { bootIdWords, type Entry, EntryType, runEntries } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';

/**
 * The entries that a member sends when it abandons its history for another one (rule: doubt wins):
 * - the regions that its kernel has marked, including `held`,
 * - every region that is in doubt in its history, and every region that its kernel may assume in sync,
 * - regions that its kernel may be recovering (`recovering`), or writing on one leg (`oneLeg`, of those that
 *   were given up; null: all of them),
 * - the marks of all other nodes that its history knows.
 *
 * Other regions that were given up are only reported as in doubt. If they were reported as not in sync, a
 * kernel that asks now would write one leg of them, while a kernel that asked before reads both.
 */
export function mergeHistories(
  state: ReplicatedState,
  self: { readonly nodeId: number; readonly bootId: string },
  held: RegionBitmap,
  recovering: readonly number[],
  oneLeg: ReadonlySet<number> | null,
  hint: number,
): Entry[] {
  const marks = cloneBitmap(held);
  const mine = state.nodes.get(self.nodeId);
  if (mine !== undefined) marks.or(mine.marks);
  const doubts = new RegionBitmap(state.regionCount);
  doubts.fill(true);
  doubts.andNot(state.inSync);
  doubts.or(state.suspect);
  const inSync = cloneBitmap(state.inSync);
  const givenUp = new RegionBitmap(state.regionCount);
  if (oneLeg === null) givenUp.copyFrom(state.givenUp);
  else for (const region of oneLeg) if (state.givenUp.get(region)) givenUp.set(region);
  for (let r = state.givenUp.nextOne(0); r >= 0 && r < hint; r = state.givenUp.nextOne(r + 1)) givenUp.set(r);
  for (const region of recovering) givenUp.set(region);
  const head = bootIdWords(self.bootId);
  const entries = [
    ...runEntries(EntryType.BROUGHT_MARKS, marks, head),
    ...runEntries(EntryType.BROUGHT_DOUBTS, doubts, head),
    ...runEntries(EntryType.BROUGHT_IN_SYNC, inSync, head),
    ...runEntries(EntryType.BROUGHT_GIVEN_UP, givenUp, head),
  ];
  for (const node of state.nodes.values()) {
    if (node.nodeId === self.nodeId) continue;
    const others = cloneBitmap(node.marks);
    entries.push(...runEntries(EntryType.BROUGHT_OTHERS, others, [node.nodeId, ...bootIdWords(node.bootId)]));
  }
  return entries;
}
