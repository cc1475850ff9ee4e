/** How the log of a labelled mirror becomes longer (docs/reference/label-format.md). */

import { readHeader, readImageRecord, writeHeader } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { SECTOR_BYTES } from '@dmlog/protocol';
import type { Label } from './label.js';
import type { Allocate, LabelledDisk } from './labelled-disk.js';
import { COPY_BLOCK_BYTES } from './layout.js';

/** The mirror is suspended during these reads. */
const SAMPLES = 16;
const SAMPLE_BYTES = 65_536;

/**
 * Gives an image the header and the bits of a mirror of this length. Its record stays. New regions are clean,
 * because they hold no data. A partial last region with data becomes dirty: its new part was never made equal.
 */
export function lengthenImage(
  image: Uint8Array,
  sectors: number,
  isWritten: (region: number) => boolean,
): void {
  const record = readImageRecord(image);
  if (record === null || sectors <= record.targetSectors) return;
  const from = Math.min(readHeader(image).regionCount, record.regionCount);
  const to = Math.ceil(sectors / record.regionSizeSectors);
  const bits = image.subarray(BITMAP_OFFSET);
  const set = (region: number): void => {
    (bits[region >>> 3] as number) |= 1 << (region & 7);
  };
  for (let region = from; region < Math.min(to, from + 8); region++) set(region);
  bits.fill(0xff, Math.ceil(from / 8), to >>> 3);
  for (let region = Math.max(from, to - 8); region < to; region++) set(region);
  const last = from - 1;
  if (record.targetSectors % record.regionSizeSectors !== 0 && isWritten(last))
    (bits[last >>> 3] as number) &= ~(1 << (last & 7));
  writeHeader(image, to);
}

/** Writes a leg's label. If that makes the leg longer, samples decide whether its new space holds old data. */
export async function writeLegLabel(leg: LabelledDisk, next: Label, allocate: Allocate): Promise<void> {
  const { dataOffsetSectors, lengthSectors, hasOldData } = leg.label;
  if (hasOldData || next.lengthSectors <= lengthSectors) return leg.write(next);
  const from = (dataOffsetSectors + lengthSectors) * SECTOR_BYTES;
  const bytes = (next.lengthSectors - lengthSectors) * SECTOR_BYTES;
  const sample = allocate(Math.min(bytes, SAMPLE_BYTES));
  const step = Math.max(sample.length, Math.ceil(bytes / SAMPLES / COPY_BLOCK_BYTES) * COPY_BLOCK_BYTES);
  let hasData = false;
  for (let at = 0; at < bytes + step && !hasData; at += step)
    hasData = await leg.disk.read(sample, from + Math.min(at, bytes - sample.length)).then(
      () => sample.some((byte) => byte !== 0),
      () => true,
    );
  return leg.write(next, hasData);
}
