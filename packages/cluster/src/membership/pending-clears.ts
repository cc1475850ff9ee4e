import type { RegionBitmap } from '@dmlog/bitmap';
import type { StateWatcher } from '../agreed/region-state.js';

/**
 * Clears that the image may lack. A joining node needs them, as it may become the writer as soon as it takes
 * part. A region that is dirty on the image for no known reason then falls out of sync. The set begins with
 * what the donor knew, and follows what was ordered since.
 */
export class PendingClears implements StateWatcher {
  readonly regions: RegionBitmap;

  /** `regions` is changed. */
  constructor(regions: RegionBitmap) {
    this.regions = regions;
  }

  dirtied(region: number): void {
    this.regions.clear(region);
  }

  cleaned(region: number): void {
    this.regions.set(region);
  }

  returned(): void {}

  wroteLate(): void {}
}
