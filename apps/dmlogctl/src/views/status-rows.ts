import { SECTOR_BYTES } from '@dmlog/base';
import type { DaemonStatus, LogStatus } from '@dmlog/control';
import { isResyncing, type Progress, type StatusRow } from '@dmlog/control/internal';
import type { MirrorView } from '@dmlog/mirrors/internal';

/** What one look at daemon and kernel has brought. */
export interface Seen {
  readonly status: DaemonStatus;
  readonly progress: ReadonlyMap<string, Progress>;
  /** Empty where the kernel did not answer, too. */
  readonly mirrors: readonly MirrorView[];
  /** The node of a device number, for a person; null where it is not known. Absent: numbers are shown. */
  readonly nodeOf?: (device: string) => string | null;
}

/** Sorts the logs by name. The daemon lists them in no order. */
export function byName(status: DaemonStatus): DaemonStatus {
  const nameOf = (log: LogStatus): string => log.dmName ?? log.uuid;
  const logs = [...status.logs].sort((a, b) => nameOf(a).localeCompare(nameOf(b), 'en', { numeric: true }));
  return { ...status, logs };
}

/** A line for each log. */
export function rowsOf({ status, progress, mirrors, nodeOf }: Seen): StatusRow[] {
  return status.logs.map((log) => ({
    log: { ...log, logDevice: nodeOf?.(log.logDevice ?? '') ?? log.logDevice },
    progress: progress.get(keyOf(log)) ?? null,
    mirrors: mirrors
      .filter(({ uuid }) => uuid === log.uuid)
      .map(({ name, legs }) => ({ name, letters: lettersOf(legs) })),
  }));
}

/** `AD`: the kernel's letter for each leg. */
export const lettersOf = (legs: MirrorView['legs']): string => legs.map(({ health }) => health).join('');

/** Identifies one table. A uuid may have two: the live table and the next. */
export const keyOf = ({ uuid, luid }: { uuid: string; luid: string }): string => `${uuid} ${luid}`;

/** Between the two looks that tell the rate of a resync. */
export const RATE_MS = 1000;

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
