import type { DirtyLog, LazyClearOptions } from '@dmlog/log';

/** The lazy clear of a disk log or a clustered log. */
interface LazyLog {
  setLazyClear(options: LazyClearOptions): void;
  readonly lazyCount: number;
  readonly lazyHits: number;
  readonly hotCount: number;
}

function lazyPartOf(log: DirtyLog): LazyLog | null {
  const part = 'replica' in log ? (log.replica as object) : log;
  return 'setLazyClear' in part ? (part as LazyLog) : null;
}

/** Changes lazy clear of a log; one that has none stays as it is. */
export const setLazyClear = (log: DirtyLog, options: LazyClearOptions): void =>
  lazyPartOf(log)?.setLazyClear(options);

/** Regions that the kernel has cleared and lazy clear keeps dirty. */
export const lazyCountOf = (log: DirtyLog): number => lazyPartOf(log)?.lazyCount ?? 0;

/** Regions that are kept dirty for hot extents. */
export const hotCountOf = (log: DirtyLog): number => lazyPartOf(log)?.hotCount ?? 0;

/** Marks of regions that lazy clear kept dirty. */
export const lazyHitsOf = (log: DirtyLog): number => lazyPartOf(log)?.lazyHits ?? 0;
