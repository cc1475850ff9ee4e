/** Stands in for the check at the end of a table, if that has found no daemon or has left a doubt. */

import { SECTOR_BYTES, withTimeout } from '@dmlog/base';
import { RegionBitmap } from '@dmlog/bitmap';
import { alignedBuffer } from '@dmlog/block-device';
import {
  BLOCK_BYTES,
  failsOnly,
  type LegIo,
  type LegPlace,
  type openLegs,
  piecesOf,
  type Range,
} from '@dmlog/block-device/internal';
import type { DiskLog } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { findDifference, type ReadableLeg } from '../devices/leg-differences.js';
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
    const readers = legs.map((leg) => pastBadBlocks(leg, legs, parameters.targetSectors * SECTOR_BYTES));
    return (await findDifference(readers, dirtyRanges(), []).finally(closeAll)) === null;
  };
  const areEqual = await withTimeout(compare(), COMPARE_MS_MAX).catch(() => false);
  isWanted = false;
  return areEqual === true;
}

/** Reads a leg's bad blocks from the other legs. If only the first leg stayed complete, its bad blocks would be lost. */
function pastBadBlocks(leg: LegIo, legs: readonly LegIo[], mirrorBytes: number): ReadableLeg {
  const readBlock = async (data: Uint8Array, block: Range): Promise<void> => {
    const canRead = (source: LegIo) =>
      source.read(data, block.from).then(
        () => true,
        () => false,
      );
    if (await canRead(leg)) return;
    if (!(await failsOnly(leg, block, mirrorBytes, alignedBuffer(BLOCK_BYTES))))
      throw new Error(`leg ${leg.place.name} fails`);
    for (const other of legs) if (other !== leg && (await canRead(other))) return;
    data.fill(0);
  };
  return {
    close: () => leg.close(),
    read: (target, from) =>
      leg.read(target, from).catch(async () => {
        for (const block of piecesOf({ from, length: target.byteLength }, BLOCK_BYTES))
          await readBlock(target.subarray(block.from - from).subarray(0, block.length), block);
      }),
  };
}
