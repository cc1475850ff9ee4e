/** Stands in for the check at the end of a table, if that has found no daemon or has left a doubt. */

import { SECTOR_BYTES, withTimeout } from '@dmlog/base';
import { RegionBitmap } from '@dmlog/bitmap';
import type { LegPlace, openLegs, Range } from '@dmlog/block-device/internal';
import type { DiskLog } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { findDifference, pastBadBlocks } from '../devices/leg-differences.js';
import { rangeOfRegions } from './region-range.js';

/** RESUME waits for the comparison, and the kernel repeats a request after 15 s. */
const COMPARE_MS_MAX = 3000;
/** No disk reads more in that time. */
const COMPARE_BYTES_MAX = 4 * 2 ** 30;

/**
 * Whether these legs are equal in all regions that the image calls dirty. None has then lost a write that another has.
 * It sends no flush, which would use up a leg's one report of a lost cache. No write may be under way. Never rejects.
 */
export async function areSourcesEqual(
  { image, parameters }: Pick<DiskLog, 'image' | 'parameters'>,
  places: readonly LegPlace[],
  open: typeof openLegs,
): Promise<boolean> {
  const clean = new RegionBitmap(parameters.regionCount);
  clean.load(image.subarray(BITMAP_OFFSET));
  const bytes = (clean.regionCount - clean.count) * parameters.regionSizeSectors * SECTOR_BYTES;
  if (places.length < 2 || bytes > COMPARE_BYTES_MAX) return false;
  let isWanted = true;
  function* dirtyRanges(): Generator<Range> {
    for (let at = clean.nextZero(0); at >= 0 && isWanted; at = clean.nextZero(at + 1))
      yield rangeOfRegions(parameters, at);
  }
  const compare = async (): Promise<boolean> => {
    const legs = await open(places);
    const closeAll = () => Promise.all(legs.map((leg) => leg.close()));
    const readers = pastBadBlocks(legs, parameters.targetSectors * SECTOR_BYTES);
    return (await findDifference(readers, dirtyRanges(), []).finally(closeAll)) === null;
  };
  const areEqual = await withTimeout(compare(), COMPARE_MS_MAX).catch(() => false);
  isWanted = false;
  return areEqual === true;
}
