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
 * Those of these legs that equal the first in all regions that the image calls dirty. None of them has then lost a write
 * that another has. Empty: no other leg does. It sends no flush, which would use up a leg's one report of a lost cache.
 * No write may be under way. Never rejects.
 */
export async function findEqualSources<Place extends LegPlace>(
  { image, parameters }: Pick<DiskLog, 'image' | 'parameters'>,
  places: readonly Place[],
  open: typeof openLegs,
): Promise<readonly Place[]> {
  const clean = new RegionBitmap(parameters.regionCount);
  clean.load(image.subarray(BITMAP_OFFSET));
  const bytes = (clean.regionCount - clean.count) * parameters.regionSizeSectors * SECTOR_BYTES;
  const [first, ...others] = places;
  if (first === undefined || others.length === 0 || bytes > COMPARE_BYTES_MAX) return [];
  let isWanted = true;
  function* dirtyRanges(): Generator<Range> {
    for (let at = clean.nextZero(0); at >= 0 && isWanted; at = clean.nextZero(at + 1))
      yield rangeOfRegions(parameters, at);
  }
  const areEqual = async (some: readonly Place[]): Promise<boolean> => {
    const legs = await open(some);
    const closeAll = () => Promise.all(legs.map((leg) => leg.close()));
    // If the legs differ somewhere, a block that the first cannot read may hide which of the others is right.
    const readers = some === places ? pastBadBlocks(legs, parameters.targetSectors * SECTOR_BYTES) : legs;
    return (await findDifference(readers, dirtyRanges(), []).finally(closeAll)) === null;
  };
  const search = async (): Promise<readonly Place[]> => {
    if (await areEqual(places).catch(() => false)) return places;
    const equal: Place[] = [];
    for (const other of others.length > 1 ? others : [])
      if (isWanted && (await areEqual([first, other]).catch(() => false))) equal.push(other);
    return equal.length > 0 ? [first, ...equal] : [];
  };
  const found = await withTimeout(search(), COMPARE_MS_MAX);
  isWanted = false;
  return found ?? [];
}
