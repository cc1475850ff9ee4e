import type { RegionBitmap } from '@dmlog/bitmap';

/** Throws if invariant 1 or 3 of `CoreLog` does not hold. */
export function checkBitmaps(inSync: RegionBitmap, clean: RegionBitmap): void {
  // Eight regions at a time; which one it is is looked for where one is wrong.
  for (let from = 0; from < clean.regionCount; from += 8) {
    const at = from >>> 3;
    const wrong = (clean.bytes[at] as number) & ~(inSync.bytes[at] as number);
    if (wrong === 0) continue;
    const region = from + (31 - Math.clz32(wrong & -wrong));
    throw new Error(`invariant 1: region ${region} is clean but not in sync`);
  }
  const inSyncBits = setBits(inSync);
  const cleanBits = setBits(clean);
  if (inSyncBits !== inSync.count) {
    throw new Error(`invariant 3: ${inSyncBits} regions are in sync, the count says ${inSync.count}`);
  }
  if (cleanBits !== clean.count) {
    throw new Error(`invariant 3: ${cleanBits} regions are clean, the count says ${clean.count}`);
  }
}

/** Counted anew: the range leaves the last region out, or the bitmap would say what it has counted. */
function setBits(bitmap: RegionBitmap): number {
  const last = bitmap.regionCount - 1;
  return last < 0 ? 0 : bitmap.countRange(0, last) + (bitmap.get(last) ? 1 : 0);
}
