/**
 * Decides when to probe for a missing leg, and when to take it back. Each failure of a leg costs a copy and a
 * short stall of writes. So the daemon waits longer after each failure. After {@link RETURNS_MAX} failures in
 * a day it leaves the leg to the operator. Pure.
 */

/** How often the daemon probes for a missing leg. */
export const LEG_PROBE_MS = 5000;
/**
 * After its second failure a leg must be present this long before the daemon takes it back. The next failure
 * makes that four times as long.
 */
export const STEADY_MS = 60_000;
export const RETURNS_MAX = 4;
/** Older failures are forgotten. */
export const REMEMBERED_MS = 86_400_000;

/** The recent failures of a leg, which delay its return. */
export interface FlapState {
  /** When it failed, oldest first; milliseconds of a monotonic clock. */
  readonly failedAt: readonly number[];
  /** Since when it is there again without a break; null: it is away. */
  readonly thereSince: number | null;
}

/** The state of a leg that has never failed. */
export const NO_FLAPS: FlapState = { failedAt: [], thereSince: null };

export const recentFailures = ({ failedAt }: FlapState, nowMs: number): number[] =>
  failedAt.filter((at) => nowMs - at < REMEMBERED_MS);

/** The state with the count that another node has. Clocks differ, so a failure dates from when it is learned. */
export function withFailureCount({ failedAt }: FlapState, count: number, nowMs: number): FlapState {
  const known = failedAt.slice(Math.max(0, failedAt.length - count));
  const length = Math.min(count, RETURNS_MAX);
  return { failedAt: Array.from({ length }, (_, i) => known[i] ?? nowMs), thereSince: null };
}

/** Adds a failure, and forgets those that are too old to count. */
export function legFailed(before: FlapState, nowMs: number): FlapState {
  return { failedAt: [...recentFailures(before, nowMs), nowMs].slice(-RETURNS_MAX), thereSince: null };
}

/** How long a leg with so many recent failures must be present before its return. Null: it stays out. */
export function steadyMsAfter(failures: number): number | null {
  if (failures >= RETURNS_MAX) return null;
  return failures < 2 ? 0 : STEADY_MS * 4 ** (failures - 2);
}

/**
 * Decides after a probe of the leg. `take`: take it back now. `given-up`: the leg is present, but failed too
 * often.
 */
export function legSeen(
  before: FlapState,
  isThere: boolean,
  nowMs: number,
): { readonly next: FlapState; readonly verdict: 'take' | 'wait' | 'given-up' } {
  if (!isThere) return { next: { ...before, thereSince: null }, verdict: 'wait' };
  const thereSince = before.thereSince ?? nowMs;
  const next = { ...before, thereSince };
  const steadyMs = steadyMsAfter(recentFailures(before, nowMs).length);
  if (steadyMs === null) return { next, verdict: 'given-up' };
  return { next, verdict: nowMs - thereSince >= steadyMs ? 'take' : 'wait' };
}
