/**
 * Whether a file system call is still under way in the thread pool, for example a sync of a leg that stalls.
 */
export function poolIsBusy(): boolean {
  return process.getActiveResourcesInfo().some((kind) => kind.startsWith('FSReq'));
}

/** How long calls that are merely late may take to come back before the process is ended by a signal. */
export const END_GRACE_MS = 1000;
const GRACE_STEP_MS = 10;

/**
 * Ends the process with `code`, also if a device stalls. Returns, and ends the process within `graceMs`.
 *
 * `process.exit` runs libuv's clean-up, which *joins* the threads of the pool. With one of them waiting for a
 * stalled device the process would neither serve nor end (seen on Node 20). Then only a signal ends it:
 * SIGTERM after an orderly stop, so that a service manager counts it as orderly, else SIGKILL. Even so the
 * kernel keeps a thread in uninterruptible sleep until its device answers.
 */
export function endProcess(code: number, graceMs: number = END_GRACE_MS): void {
  if (!poolIsBusy()) process.exit(code);
  if (graceMs > 0) {
    setTimeout(() => endProcess(code, graceMs - GRACE_STEP_MS), GRACE_STEP_MS);
    return;
  }
  process.removeAllListeners('SIGTERM');
  process.kill(process.pid, code === 0 ? 'SIGTERM' : 'SIGKILL');
}
