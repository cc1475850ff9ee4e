import { ClusteredLog } from '@dmlog/cluster';
import { type DirtyLog, DiskLog, type LazyClearOptions } from '@dmlog/log';

/** Changes lazy clear of a log; one that has none stays as it is. */
export function setLazyClear(log: DirtyLog, options: LazyClearOptions): void {
  if (log instanceof DiskLog) log.setLazyClear(options);
  else if (log instanceof ClusteredLog) log.replica.setLazyClear(options);
}

/** Regions that the kernel has cleared and lazy clear keeps dirty. */
export function lazyCountOf(log: DirtyLog): number {
  if (log instanceof DiskLog) return log.lazyCount;
  return log instanceof ClusteredLog ? log.replica.lazyCount : 0;
}

/** Marks of regions that lazy clear kept dirty. */
export function lazyHitsOf(log: DirtyLog): number {
  if (log instanceof DiskLog) return log.lazyHits;
  return log instanceof ClusteredLog ? log.replica.lazyHits : 0;
}
