import { SECTOR_BYTES } from '@dmlog/base';
import type { Range } from '@dmlog/block-device/internal';
import type { LogParameters } from '@dmlog/log';

export type MirrorGeometry = Pick<LogParameters, 'regionSizeSectors' | 'targetSectors'>;

/** The bytes of regions `first..end-1`. The last region of a mirror may be short. */
export function rangeOfRegions(
  { regionSizeSectors, targetSectors }: MirrorGeometry,
  first: number,
  end: number = first + 1,
): Range {
  const from = first * regionSizeSectors * SECTOR_BYTES;
  return { from, length: Math.min(end * regionSizeSectors, targetSectors) * SECTOR_BYTES - from };
}
