import { RegionBitmap } from '@dmlog/bitmap';

/**
 * The regions of a labelled mirror that were ever dirty, as one member knows them. No kernel has a mark on any
 * other. A member gets them from the image or with its snapshot, so the group knows them while no leg can be read.
 */
export class WrittenRegions {
  /** It may lack regions that are dirty now. Null: unknown. */
  #regions: RegionBitmap | null = null;

  get areKnown(): boolean {
    return this.#regions !== null;
  }

  /** Takes ownership of `regions`. Null: unknown, as when other nodes may have gone on without this member. */
  replace(regions: RegionBitmap | null): void {
    this.#regions = regions;
  }

  /** The writer has found these on the image. A lost node's late write may have undone some there. */
  read(regions: RegionBitmap | null): void {
    this.cleanedMany(regions);
    this.#regions ??= regions;
  }

  cleaned(region: number): void {
    this.#regions?.set(region);
  }

  cleanedMany(regions: RegionBitmap | null): void {
    if (regions !== null) this.#regions?.or(regions);
  }

  /** All of them, given the state's clean regions. Null: unknown. */
  all(clean: RegionBitmap): RegionBitmap | null {
    if (this.#regions === null) return null;
    const all = new RegionBitmap(clean.regionCount);
    all.fill(true);
    all.andNot(clean);
    all.or(this.#regions);
    return all;
  }
}
