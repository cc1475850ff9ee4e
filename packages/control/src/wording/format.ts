import { knowsRegions } from '../status/log-facts.js';
import type { ClusterStatus, LogStatus } from '../status/schema.js';

/** A cell without a value. */
export const NONE = '-';

/**
 * Percentage in sync, rounded *down* to two decimals: 100 % is shown only where every region is in sync. `-`
 * where it is not known.
 */
export function formatInSync(
  log: Pick<LogStatus, 'inSyncCount' | 'regionCount'> & Partial<Pick<LogStatus, 'cluster'>>,
): string {
  if (!knowsRegions(log)) return NONE;
  if (log.regionCount === 0 || log.inSyncCount >= log.regionCount) return '100 %';
  return `${(Math.floor((log.inSyncCount / log.regionCount) * 10_000) / 100).toFixed(2)} %`;
}

/** Regions that are not clean; `-` where that is not known. */
export function formatDirty(
  log: Pick<LogStatus, 'dirtyCount'> & Partial<Pick<LogStatus, 'cluster'>>,
): string {
  return knowsRegions(log) ? String(log.dirtyCount) : NONE;
}

/**
 * `0-3, 7, …`: the first runs of `count` regions, first and last region of each; empty where there are none.
 */
export function formatRuns(runs: readonly (readonly [from: number, to: number])[], count: number): string {
  const listed = runs.reduce((sum, [from, to]) => sum + to - from + 1, 0);
  const shown = runs.map(([from, to]) => (from === to ? `${from}` : `${from}-${to}`));
  return [...shown, ...(listed < count ? ['…'] : [])].join(', ');
}

/** `1:0-3,7 2:9,…`: by node, the regions that it has marked, or recovers. */
export function formatByNode({ members }: ClusterStatus, what: 'marked' | 'recovered'): string {
  const texts = members.map(({ nodeId, marks, markedRuns, leases, leasedRuns }) => {
    const runs = what === 'marked' ? formatRuns(markedRuns, marks) : formatRuns(leasedRuns, leases);
    return runs === '' ? '' : `${nodeId}:${runs.replaceAll(' ', '')}`;
  });
  return texts.filter((text) => text !== '').join(' ') || NONE;
}

/** Lines of a table, one per row; cells of a column are as wide as its widest, two spaces apart. */
export function formatTable(rows: readonly (readonly string[])[]): string[] {
  const widths = (rows[0] ?? []).map((_, column) =>
    Math.max(...rows.map((row) => (row[column] as string).length)),
  );
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] as number))
      .join('  ')
      .trimEnd(),
  );
}

/** `3d 4h`, `5m 6s`: the two largest units. */
export function formatUptime(seconds: number): string {
  const whole = Math.floor(seconds);
  const parts: readonly (readonly [number, string])[] = [
    [Math.floor(whole / 86_400), 'd'],
    [Math.floor(whole / 3600) % 24, 'h'],
    [Math.floor(whole / 60) % 60, 'm'],
    [whole % 60, 's'],
  ];
  const first = parts.findIndex(([count]) => count > 0);
  if (first < 0) return '0s';
  return parts
    .slice(first, first + 2)
    .map(([count, unit]) => `${count}${unit}`)
    .join(' ');
}

/** A table may have any text as its uuid. No escape sequence in it may reach the terminal. */
export function printable(text: string): string {
  return text.replace(/[^\x20-\x7e\u2026]/g, '?');
}

/** `1h 2m`, `3m 4s`, `5s`; `-` for an infinite time. */
export function formatDuration(seconds: number): string {
  if (!Number.isFinite(seconds) || seconds < 0) return '-';
  const whole = Math.ceil(seconds);
  const [hours, minutes] = [Math.floor(whole / 3600), Math.floor(whole / 60) % 60];
  if (hours > 0) return `${hours}h ${minutes}m`;
  return minutes > 0 ? `${minutes}m ${whole % 60}s` : `${whole}s`;
}
