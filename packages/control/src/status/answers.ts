/** What the methods of the control socket answer, besides `status`. */

/** Cells of one map at most: more than a screen has columns and rows. */
export const MAP_CELLS_MAX = 16_384;

/** Part of a log, cut into cells of equal size (the last one may be smaller). */
export interface RegionMap {
  /** Regions `from..to-1`. */
  readonly from: number;
  readonly to: number;
  readonly regionsPerCell: number;
  /** Of each cell: regions in which all legs agree. */
  readonly inSync: number[];
  /** Of each cell: regions in sync in which no write is under way. */
  readonly clean: number[];
}

/** What `regions` answers. */
export interface LogRegions extends RegionMap {
  readonly uuid: string;
  readonly luid: string;
  readonly regionCount: number;
  /** The region handed out for recovery; null where there is none. */
  readonly recovering: number | null;
}

/** The settings that can be changed while the daemon runs. */
export interface Settings {
  readonly lazyClearMs: number;
  readonly lazyClearRegionsMax: number;
  /** Absent: an older daemon, which marks nothing ahead. */
  readonly markAheadBytes?: number;
  /** Absent: an older daemon, which leaves all copies to the kernel. */
  readonly resyncRateMax?: number;
  /** Absent: an older daemon, which has no direct writes. */
  readonly hotBytesMax?: number;
  readonly logLevel: string;
}

/** Counters of one request type. */
export interface RequestTotals {
  readonly type: string;
  readonly requests: number;
  readonly errors: number;
  /** The number of answers that were timed: all late ones, and a sample of the others. */
  readonly timed: number;
  readonly timedSeconds: number;
  /** Timed answers by upper bound, see `boundsSeconds`; the last one has no bound. Not cumulative. */
  readonly buckets: readonly number[];
}

/** What `requests` answers. */
export interface Requests {
  readonly boundsSeconds: readonly number[];
  readonly types: readonly RequestTotals[];
}
