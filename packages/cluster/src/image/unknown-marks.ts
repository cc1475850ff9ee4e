import { cloneBitmap, RegionBitmap } from '@dmlog/bitmap';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { bootIdWords, type Entry, EntryType, runEntries } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { UnwrittenClears } from './unwritten-clears.js';

/** Finds the marks on the image that the state lacks, because only nodes that are gone had received them. */
export class UnknownMarks {
  readonly #clears: UnwrittenClears;
  /**
   * The regions that were clean when such nodes went, at that position. A later mark or clear does not explain why
   * the image calls them dirty.
   */
  #expected: { readonly regions: RegionBitmap; readonly position: number } | null = null;

  constructor(clears: UnwrittenClears) {
    this.#clears = clears;
  }

  /** From now on the image may have such marks. */
  expect({ clean, position }: ReplicatedState): void {
    const regions = cloneBitmap(clean);
    if (this.#expected !== null) regions.or(this.#expected.regions);
    this.#expected = { regions, position };
  }

  /** A writer has read the image, and then stored the marks up to this position. */
  settle(position = Number.POSITIVE_INFINITY): void {
    if (this.#expected !== null && position >= this.#expected.position) this.#expected = null;
  }

  /**
   * The entries with which the writer puts those regions in doubt.
   *
   * @param image null: it is outdated, so any region may have such a mark.
   */
  entries(image: Uint8Array | null, state: ReplicatedState): Entry[] {
    const found = cloneBitmap(state.clean);
    if (image !== null) this.#clears.takeFrom(found);
    if (this.#expected !== null) {
      found.or(this.#expected.regions);
      found.and(state.inSync);
      found.andNot(state.suspect);
    }
    if (image !== null) {
      const cleanOnImage = new RegionBitmap(state.regionCount);
      cleanOnImage.load(image.subarray(BITMAP_OFFSET));
      found.andNot(cleanOnImage);
    }
    const writer = state.nodes.get(state.writer);
    // FOUND_DIRTY spares a region that some node has marked by the time it is applied.
    return this.#expected === null || writer === undefined
      ? runEntries(EntryType.FOUND_DIRTY, found)
      : runEntries(EntryType.BROUGHT_DOUBTS, found, bootIdWords(writer.bootId));
  }
}
