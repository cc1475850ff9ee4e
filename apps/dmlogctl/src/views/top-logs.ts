import { formatBytes } from '@dmlog/base';
import type { DaemonStatus, Display, LogRegions, LogStatus } from '@dmlog/control';
import {
  COLUMNS,
  COLUMNS_OF_LEGS,
  type Column,
  fittingTable,
  keyOf,
  type LegRow,
  legRowsOf,
  type Progress,
  progressOf,
  type Requests,
  type StatusRow,
} from '@dmlog/control/internal';
import type { MirrorView } from '@dmlog/mirrors/internal';
import { rowsOf } from './status-table.js';

/** A log now and one sample earlier. */
interface LiveRow extends StatusRow {
  readonly was: LogStatus;
  readonly seconds: number;
}

const FIRST: readonly Column<LiveRow>[] = [
  COLUMNS.name,
  COLUMNS.health,
  COLUMNS['in-sync'],
  COLUMNS.rate,
  COLUMNS.left,
];
/** As many as there is room for. */
const THEN: readonly Column<LiveRow>[] = [
  {
    title: 'REQ/S',
    cell: ({ log, was, seconds }) => ((log.requests - was.requests) / seconds).toFixed(0),
  },
  {
    title: 'WRITE/S',
    cell: ({ log, was, seconds }) => formatBytes(Math.round((log.bytesWritten - was.bytesWritten) / seconds)),
  },
  COLUMNS.dirty,
  COLUMNS.type,
  COLUMNS.state,
];
const OF_CLUSTERS: readonly Column<LiveRow>[] = [COLUMNS['recovered-by'], COLUMNS['marked-by']];

/** Titles, then a line for each log, no wider than the terminal. */
export function logTable(before: Sample, now: Sample, seconds: number, display: Display): string[] {
  if (now.status.logs.length === 0) return ['no logs'];
  const old = new Map(before.status.logs.map((log) => [keyOf(log), log]));
  // One sample gives no rate, and "0 B/s" would mean a stalled copy.
  const progress =
    before === now ? new Map<string, Progress>() : progressOf(before.status, now.status, seconds);
  const rows = rowsOf({ ...now, progress }).map((row) => ({
    ...row,
    was: old.get(keyOf(row.log)) ?? row.log,
    seconds,
  }));
  const isClustered = rows.some(({ log }) => log.cluster !== undefined);
  return fittingTable(rows, FIRST, [...THEN, ...(isClustered ? OF_CLUSTERS : [])], display);
}

/** Titles, then a line for each leg of these logs. Empty if no leg is known. */
export function legTable({ mirrors }: Sample, logs: readonly LogStatus[], display: Display): string[] {
  const rows: LegRow[] = logs.flatMap((log) =>
    legRowsOf(
      log,
      mirrors.filter(({ uuid }) => uuid === log.uuid).flatMap(({ legs }) => legs),
    ),
  );
  const { mirror, leg, state, lacks, repaired, since } = COLUMNS_OF_LEGS;
  return rows.length === 0 ? [] : fittingTable(rows, [mirror, leg, state], [lacks, repaired, since], display);
}

/** One sample of a daemon's state. */
export interface Sample {
  readonly status: DaemonStatus;
  /** As the kernel sees them; empty where it does not answer. */
  readonly mirrors: readonly MirrorView[];
  readonly requests: Requests;
  /** Of the selected log; null where there is none. */
  readonly regions: LogRegions | null;
  readonly atMs: number;
}
