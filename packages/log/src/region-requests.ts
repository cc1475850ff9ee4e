import type { RegionBitmap } from '@dmlog/bitmap';
import { Errno, type FrameView } from '@dmlog/protocol';
import type { Effects } from './effects.js';

/**
 * Reads the payload's regions into `regions`. False if any is out of range. So a log checks all regions
 * before it changes one.
 */
export function readRegions(view: FrameView, limit: number, regions: Float64Array): boolean {
  const count = view.regionCount;
  for (let i = 0; i < count; i++) {
    const region = view.region(i);
    if (!(region < limit)) return false;
    regions[i] = region;
  }
  return true;
}

/** With 1 the kernel writes all legs of the region, and may read any. With 0 it uses only the first. */
export function answerInSync(inSync: RegionBitmap, view: FrameView, effects: Effects): void {
  const region = view.region(0);
  // Out of range: silence (rule: silence, not a wrong answer).
  if (!(region < inSync.regionCount)) return;
  effects.value(inSync.get(region) ? 1 : 0);
}

export function answerIsClean(clean: RegionBitmap, view: FrameView, effects: Effects): void {
  const region = view.region(0);
  if (region < clean.regionCount) effects.value(clean.get(region) ? 1 : 0);
  else effects.fail(Errno.EINVAL);
}

/**
 * No other machine recovers a region of this log. The hint tells the kernel below which region never to ask
 * again. While work is left, the hint must stay below the region count, or the kernel stops asking for work
 * (`in_sync_hint` of dm-log-userspace-base.c). One less is the best hint that is true: it limits writes of
 * the last region only, to four a second. A log that offers no work spares its mirror that.
 */
export function answerIsRemoteRecovering(
  inSync: RegionBitmap,
  offersWork: boolean,
  view: FrameView,
  effects: Effects,
): void {
  if (!(view.region(0) < inSync.regionCount)) return effects.fail(Errno.EINVAL);
  const done = !offersWork || inSync.count === inSync.regionCount;
  effects.pair(0, done ? inSync.regionCount : inSync.regionCount - 1);
}
