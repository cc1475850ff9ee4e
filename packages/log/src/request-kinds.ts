import { type FrameView, RequestType } from '@dmlog/protocol';
import type { LogState } from './dirty-log.js';

/**
 * Requests about single regions, and FLUSH: they make sense on a resumed log only. GET_SYNC_COUNT is asked
 * before, too.
 */
export function isRegionRequest(type: number): boolean {
  return (
    (type >= RequestType.IS_CLEAN && type <= RequestType.SET_REGION_SYNC) ||
    type === RequestType.IS_REMOTE_RECOVERING
  );
}

/**
 * Requests that a suspended mirror does not make: recovery is stopped before PRESUSPEND, and all writes have
 * ended before POSTSUSPEND.
 */
export function startsWork(view: FrameView): boolean {
  return (
    view.type === RequestType.GET_RESYNC_WORK ||
    view.type === RequestType.MARK_REGION ||
    (view.type === RequestType.FLUSH && view.regionCount > 0)
  );
}

/**
 * Whether the kernel takes the log for live although it is not. A RESUME that failed, for example at a
 * daemon's death, is not repeated. The answer "unknown" makes the kernel resume the log and ask again.
 *
 * Before the first RESUME the log knows nothing of any region. A suspended log gets no new work and no new
 * write. It still gets CLEAR and FLUSH for the last writes, as POSTSUSPEND does not wait for the worker
 * (dm-raid1.c).
 */
export function missedResume(state: LogState, view: FrameView): boolean {
  switch (state) {
    case 'destroyed':
      return true;
    case 'constructed':
      return isRegionRequest(view.type);
    case 'suspended':
      return startsWork(view);
    default:
      return false;
  }
}

/**
 * Whether a request has to wait while the log is resuming. A kernel that reconnects does not wait for the end
 * of its RESUME, and knows more of the log than this process. With a new log the kernel asks only for the
 * sync count (kmirrord, woken by the table's construction: dm-raid1.c, do_recovery). The count of regions
 * known to be in sync is a true answer then.
 */
export function mustWaitForResume(type: number, reconnected: boolean): boolean {
  return isRegionRequest(type) || (type === RequestType.GET_SYNC_COUNT && reconnected);
}
