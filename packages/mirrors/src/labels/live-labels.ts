import type { RegionBitmap } from '@dmlog/bitmap';
import { formatMirrorLine, legsIn, type MirrorLine } from '@dmlog/device-mapper';
import { labelledMirrorOf } from '@dmlog/device-mapper/internal';
import { LogCopies, type ReadLog } from '@dmlog/legs/internal';
import { copiesAccess } from './disks.js';

/** Reads label, record and written regions from the legs of a labelled mirror that is up. */
export async function readLiveLog(line: MirrorLine): Promise<ReadLog & { readonly written: RegionBitmap }> {
  const numbers = new Set(legsIn(formatMirrorLine(line)).map(({ device }) => device));
  const devices = { legs: async () => [...numbers], find: async () => null, isWritable: false };
  const copies = new LogCopies(copiesAccess(labelledMirrorOf(line.log.uuid ?? ''), devices));
  try {
    return { ...(await copies.read()), written: copies.written as RegionBitmap };
  } finally {
    await copies.close();
  }
}
