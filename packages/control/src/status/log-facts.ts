/** What follows from a log's status. The page's script has this too, so the schemas are imported as types only. */

import type { LegStatus } from './legs.js';
import type { LogStatus } from './schema.js';

/**
 * Whether a log's region counts are valid. A node that does not take part in a clustered log (no quorum, not
 * caught up) has no state, and counts zero.
 */
export function knowsRegions({ cluster }: Partial<Pick<LogStatus, 'cluster'>>): boolean {
  return cluster === undefined || cluster.digest !== null;
}

export function isResyncing(log: LogStatus): boolean {
  return log.state === 'live' && knowsRegions(log) && log.inSyncCount < log.regionCount;
}

/** Legs that the mirror goes on without. */
export const missingOf = ({ legs = [] }: { readonly legs?: readonly LegStatus[] | undefined }): LegStatus[] =>
  legs.filter(({ state }) => state === 'missing');

/** `sdb since 2026-01-31 12:00 UTC`. */
export const sinceWhen = ({ name, deviceNumber, staleSince }: LegStatus): string =>
  `${name || deviceNumber || 'a leg'}${staleSince === null ? '' : ` since ${staleSince.slice(0, 16).replace('T', ' ')} UTC`}`;

/** The most regions that a leg lacks. */
export function regionsLacked(log: LogStatus, { state }: Pick<LegStatus, 'state'>): number {
  if (state === 'complete') return 0;
  if (state === 'copying') return log.regionCount - log.inSyncCount;
  // A log in memory does not remember what was written.
  return log.logDevice === null ? log.regionCount : log.dirtyCount;
}
