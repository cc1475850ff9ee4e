/**
 * Facts derived from a log's status. The status page bundles this file, so schemas are imported as types
 * only.
 */

import { SECTOR_BYTES } from '@dmlog/base';
import type { LegStatus } from './legs.js';
import type { DaemonStatus, LogCopyStatus, LogStatus, RepairStatus } from './schema.js';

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

/** `2026-01-31 12:00 UTC`, for a time in ISO 8601. */
export const formatTime = (time: string): string => `${time.slice(0, 16).replace('T', ' ')} UTC`;

const legName = ({ name, deviceNumber }: LegStatus): string => name || deviceNumber || 'a leg';

/** `sdb since 2026-01-31 12:00 UTC`. */
export const sinceWhen = (leg: LegStatus): string =>
  leg.staleSince === null ? legName(leg) : `${legName(leg)} since ${formatTime(leg.staleSince)}`;

/** `sdb (stale since 2026-01-31 12:00 UTC)`, for each leg. */
export const staleLegsText = (legs: readonly LegStatus[]): string =>
  legs
    .map((leg) =>
      leg.staleSince === null ? legName(leg) : `${legName(leg)} (stale since ${formatTime(leg.staleSince)})`,
    )
    .join(' and ');

/** The mirror as a message names it: `home (<uuid>)`. */
export const titleOf = ({ dmName, uuid }: LogStatus): string =>
  dmName === null ? uuid : `${dmName} (${uuid})`;

/** The most regions that a leg lacks. */
export function regionsLacked(log: LogStatus, { state }: Pick<LegStatus, 'state'>): number {
  if (state === 'complete') return 0;
  if (state === 'copying') return log.regionCount - log.inSyncCount;
  // A log in memory does not remember what was written.
  return log.logDevice === null ? log.regionCount : log.dirtyCount;
}

/** The log devices that a mirror with several goes on without. */
export const missingCopiesOf = ({ logCopies = [] }: LogStatus): LogCopyStatus[] =>
  logCopies.filter(({ state }) => state === 'missing');

/** The speed of a log's resync. */
export interface Progress {
  readonly bytesPerSecond: number;
  /** Infinity while nothing moves. */
  readonly secondsLeft: number;
}

/** Sorts the logs by name. The daemon lists them in no order. */
export function byName<Status extends DaemonStatus>(status: Status): Status {
  const nameOf = (log: LogStatus): string => log.dmName ?? log.uuid;
  const logs = [...status.logs].sort((a, b) => nameOf(a).localeCompare(nameOf(b), 'en', { numeric: true }));
  return { ...status, logs };
}

/** Identifies one table. A uuid may have two: the live table and the next. */
export const keyOf = ({ uuid, luid }: { uuid: string; luid: string }): string => `${uuid} ${luid}`;

/** The progress of each log that is being resynced. */
export function progressOf(before: DaemonStatus, now: DaemonStatus, seconds: number): Map<string, Progress> {
  const old = new Map(before.logs.map((log) => [keyOf(log), log]));
  return new Map(
    now.logs.filter(isResyncing).map((log) => {
      const done = Math.max(0, log.inSyncCount - (old.get(keyOf(log))?.inSyncCount ?? log.inSyncCount));
      const bytesPerSecond = (done * log.regionSizeSectors * SECTOR_BYTES) / seconds;
      const left = (log.regionCount - log.inSyncCount) * log.regionSizeSectors * SECTOR_BYTES;
      return [keyOf(log), { bytesPerSecond, secondsLeft: left / bytesPerSecond }];
    }),
  );
}

export const repairsOf = ({
  repairs,
  reads,
}: Pick<LogStatus, 'repairs' | 'reads'>): readonly RepairStatus[] => repairs ?? reads?.repairs ?? [];
