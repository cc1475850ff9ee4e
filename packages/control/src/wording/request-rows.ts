/** The table of requests that `top` and the page share. */

import type { Requests, RequestTotals } from '../status/answers.js';

/**
 * Latencies cover this many samples. A stall stays visible that long, and there are enough requests for a
 * median.
 */
export const LATENCY_SAMPLES = 10;

export interface RequestRow {
  readonly totals: RequestTotals;
  readonly perSecond: string;
  readonly median: string;
  readonly percentile99: string;
}

/**
 * @param before the sample `seconds` ago, which gives the rates.
 * @param earlier an older sample. Latencies are those since then.
 */
export function requestRows(
  { now, before, earlier }: Readonly<Record<'now' | 'before' | 'earlier', Requests>>,
  seconds: number,
): RequestRow[] {
  return now.types.map((totals) => {
    const old = ({ types }: Requests): RequestTotals | undefined =>
      types.find(({ type }) => type === totals.type);
    const buckets = bucketsSince(totals.buckets, old(earlier)?.buckets);
    return {
      totals,
      perSecond: (Math.max(0, totals.requests - (old(before)?.requests ?? 0)) / seconds).toFixed(0),
      median: quantile(buckets, now.boundsSeconds, 0.5),
      percentile99: quantile(buckets, now.boundsSeconds, 0.99),
    };
  });
}

/** What was counted since `old`: totals since the daemon's start hide a stall after a day. */
function bucketsSince(buckets: readonly number[], old: readonly number[] = []): readonly number[] {
  const since = buckets.map((count, i) => count - (old[i] ?? 0));
  // The counters were reset, because another daemon answers now.
  return since.some((count) => count < 0) ? buckets : since;
}

/** The upper bound of the bucket in which the quantile lies: at most twice the true value. */
export function quantile(buckets: readonly number[], bounds: readonly number[], share: number): string {
  const total = buckets.reduce((sum, count) => sum + count, 0);
  if (total === 0) return '-';
  let seen = 0;
  const at = buckets.findIndex((count) => {
    seen += count;
    return seen >= total * share;
  });
  const bound = bounds[at];
  if (bound === undefined) return `> ${formatSeconds(bounds.at(-1) as number)}`;
  return `≤ ${formatSeconds(bound)}`;
}

function formatSeconds(seconds: number): string {
  if (seconds < 1e-3) return `${Math.round(seconds * 1e6)} µs`;
  return seconds < 1 ? `${(seconds * 1e3).toFixed(1)} ms` : `${seconds.toFixed(1)} s`;
}
