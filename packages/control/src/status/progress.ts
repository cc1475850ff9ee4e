/** Compares two looks at a daemon. */

import { SECTOR_BYTES } from '@dmlog/base';
import { isResyncing } from './log-facts.js';
import type { DaemonStatus, LogStatus } from './schema.js';

/** How fast a log's regions come to be in sync. */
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
