/** Stands in for the check at the end of a table, if that has found no daemon or has left a doubt. */

import { SECTOR_BYTES, withTimeout } from '@dmlog/base';
import { RegionBitmap } from '@dmlog/bitmap';
import type { openLegs, Range } from '@dmlog/block-device/internal';
import type { DiskLog, RecordedLeg } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { findDifference } from '../devices/leg-differences.js';
import type { LegSearch } from '../failover/leg-search.js';
import { placesOf } from './open-legs.js';
import { rangeOfRegions } from './region-range.js';

/** RESUME waits for the comparison, and the kernel repeats a request after 15 s. */
const COMPARE_MS_MAX = 3000;
/** No disk reads more in that time. */
const COMPARE_BYTES_MAX = 4 * 2 ** 30;

interface LegAccess {
  readonly openLegs: typeof openLegs;
  readonly flush: LegSearch['flush'];
}

/**
 * Whether these legs pass a flush, and are equal in all regions that the image calls dirty. None has then lost a write
 * that another has. No write may be under way. Never rejects.
 */
export async function areSourcesEqual(
  { image, parameters }: Pick<DiskLog, 'image' | 'parameters'>,
  sources: readonly RecordedLeg[],
  { openLegs, flush }: LegAccess,
): Promise<boolean> {
  const clean = new RegionBitmap(parameters.regionCount);
  clean.load(image.subarray(BITMAP_OFFSET));
  const bytes = (clean.regionCount - clean.count) * parameters.regionSizeSectors * SECTOR_BYTES;
  const places = placesOf({ devices: sources, inTable: sources.length });
  if (places === null || places.length < 2 || bytes > COMPARE_BYTES_MAX) return false;
  let isWanted = true;
  function* dirtyRanges(): Generator<Range> {
    for (let at = clean.nextZero(0); at >= 0 && isWanted; at = clean.nextZero(at + 1))
      yield rangeOfRegions(parameters, at);
  }
  const compare = async (): Promise<boolean> => {
    await flush(sources);
    const legs = await openLegs(places);
    const closeAll = () => Promise.all(legs.map((leg) => leg.close()));
    return (await findDifference(legs, dirtyRanges(), []).finally(closeAll)) === null;
  };
  const areEqual = await withTimeout(compare(), COMPARE_MS_MAX).catch(() => false);
  isWanted = false;
  return areEqual === true;
}
