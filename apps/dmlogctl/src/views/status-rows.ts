import type { DaemonStatus } from '@dmlog/control';
import { keyOf, type Progress, type StatusRow } from '@dmlog/control/internal';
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

/** Between the two looks that tell the rate of a resync. */
export const RATE_MS = 1000;
