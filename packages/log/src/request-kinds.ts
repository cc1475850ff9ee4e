import { type FrameView, RequestType } from '@dmlog/protocol';
import type { LogState } from './dirty-log.js';

/** Requests about single regions, and FLUSH: they make sense on a resumed log only. GET_SYNC_COUNT is asked before, too. */
export function asksOfRegions(type: number): boolean {
  return (
    (type >= RequestType.IS_CLEAN && type <= RequestType.SET_REGION_SYNC) ||
    type === RequestType.IS_REMOTE_RECOVERING
  );
}

/** Requests that a suspended mirror does not make: recovery is stopped before PRESUSPEND, and all writes have ended before POSTSUSPEND. */
export function startsWork(view: FrameView): boolean {
  return (
    view.type === RequestType.GET_RESYNC_WORK ||
    view.type === RequestType.MARK_REGION ||
    (view.type === RequestType.FLUSH && view.regionCount > 0)
  );
}

/**
 * The kernel takes the log for a live one and it is not: RESUME failed once and is not repeated (a daemon's end, for one). "Unknown" makes the kernel
 * resume the log and ask again. Before the first RESUME nothing is known of any region. A suspended log still gets the CLEAR and FLUSH of
 * the last writes after POSTSUSPEND (dm-raid1.c: the worker is not waited for), but no new work and no new write.
 */
export function missedResume(state: LogState, view: FrameView): boolean {
  switch (state) {
    case 'destroyed':
      return true;
    case 'constructed':
      return asksOfRegions(view.type);
    case 'suspended':
      return startsWork(view);
    default:
      return false;
  }
}

/**
 * A kernel that reconnects does not wait for the end of its RESUME, and knows more of the log than this process. One that begins with it asks for
 * the count alone (kmirrord, woken by the table's construction: dm-raid1.c, do_recovery): what is known to be in sync is a true answer.
 */
export function mustWaitForResume(type: number, reconnected: boolean): boolean {
  return asksOfRegions(type) || (type === RequestType.GET_SYNC_COUNT && reconnected);
}
