import { BITMAP_OFFSET } from '../image.js';
import type { DiskCore } from './disk-core.js';

/** Throws if invariant 4 or 5 of `DiskLog` does not hold. */
export function checkImage(core: DiskCore): void {
  core.lazy.check();
  for (let from = 0; from < core.log.regionCount; from += 8) {
    const clean = core.clean.bytes[from >>> 3] as number;
    // Where no region of the eight is, none of them is looked at.
    if (((core.shadow.image[BITMAP_OFFSET + (from >>> 3)] as number) & ~clean) === 0) continue;
    const to = Math.min(from + 8, core.log.regionCount);
    for (let region = from; region < to; region++) checkDirty(core, region);
  }
  for (let region = core.lazy.next(0); region >= 0; region = core.lazy.next(region + 1)) {
    if (core.clean.get(region) || !core.inSync.get(region))
      throw new Error(`invariant 5: region ${region} is held by lazy clear but clean or out of sync`);
  }
}

function checkDirty(core: DiskCore, region: number): void {
  if (!core.clean.get(region) && core.shadow.isClean(region) && !core.shadow.isMustOf(region))
    throw new Error(`invariant 4: region ${region} is dirty, clean on media, and not waiting to be written`);
}
