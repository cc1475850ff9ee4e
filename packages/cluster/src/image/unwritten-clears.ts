import { cloneBitmap, RegionBitmap } from '@dmlog/bitmap';

/** Memory that outlives the process, with what an earlier one left. */
export interface KeptClears {
  readonly clearsYoung: RegionBitmap;
  readonly clearsOld: RegionBitmap;
}

/**
 * Regions that are clean in the state, while the image may still call them dirty. The next writer of the
 * image needs them: any other region that is dirty there may be a mark of a dead node.
 *
 * There are two generations, so that the positions that the writer reports need not be kept for each region.
 */
export class UnwrittenClears {
  #younger: RegionBitmap;
  #older: RegionBitmap;
  /** All of `#older` was cleared up to this position. */
  #olderUpTo = 0;
  /** Regions that became dirty in this step. */
  readonly #dirtied = new Set<number>();

  constructor(regionCount: number, kept: KeptClears | null = null) {
    const bitmap = () => new RegionBitmap(regionCount, { searchZeros: false });
    this.#younger = kept?.clearsYoung ?? bitmap();
    this.#older = kept?.clearsOld ?? bitmap();
    this.forgetPositions();
  }

  dirtied(region: number): void {
    this.#dirtied.add(region);
  }

  cleaned(region: number): void {
    this.#dirtied.delete(region);
    this.#younger.set(region);
  }

  /**
   * The state was saved for the next process. Only now may earlier clears be forgotten: a process that
   * restores the step before still needs them.
   */
  kept(): void {
    if (this.#dirtied.size === 0) return;
    for (const region of this.#dirtied) {
      if (this.#younger.count > 0) this.#younger.clear(region);
      if (this.#older.count > 0) this.#older.clear(region);
    }
    this.#dirtied.clear();
  }

  /** The clears of both generations; null: none. */
  all(): RegionBitmap | null {
    if (this.#younger.count + this.#older.count === 0) return null;
    const regions = cloneBitmap(this.#younger, { searchZeros: false });
    regions.or(this.#older);
    return regions;
  }

  /** The state was replaced, and came with `pendingClears`; null: none. */
  replace(pendingClears: RegionBitmap | null): void {
    empty(this.#younger);
    empty(this.#older);
    if (pendingClears !== null) this.#younger.copyFrom(pendingClears);
  }

  /** The state may come back with other positions: all clears count as young again. */
  forgetPositions(): void {
    for (let r = this.#older.nextOne(0); r >= 0; r = this.#older.nextOne(r + 1)) this.#younger.set(r);
    empty(this.#older);
    this.#olderUpTo = 0;
  }

  /** The state is at `position`, and the image has all clears up to `written`. */
  advance(position: number, written: number): void {
    if (this.#olderUpTo > 0 && written < this.#olderUpTo) return;
    if (this.#older.count === 0 && this.#younger.count === 0) return;
    const older = this.#older;
    empty(older);
    this.#older = this.#younger;
    this.#younger = older;
    this.#olderUpTo = position;
  }

  takeFrom(regions: RegionBitmap): void {
    regions.andNot(this.#younger);
    regions.andNot(this.#older);
  }
}

/** The cost is in proportion to the set bits. */
function empty(bitmap: RegionBitmap): void {
  for (let r = bitmap.nextOne(0); r >= 0; r = bitmap.nextOne(r + 1)) bitmap.clear(r);
}
