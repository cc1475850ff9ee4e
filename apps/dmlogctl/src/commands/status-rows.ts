import type { DaemonStatus, LogStatus, Progress, StatusRow } from '@dmlog/daemon';
import type { MirrorView } from './live-mirrors.js';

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
