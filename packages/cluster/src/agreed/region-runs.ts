import type { NodeState } from './node-state.js';

/** Regions from the first to the last one, both included. */
export type InclusiveRun = [first: number, last: number];

/** Limit on the runs shown for a node. It is enough to see where the node is working. */
export const RUNS_SHOWN_MAX = 4;

/** Limit on the marked regions that are scanned for the ends of runs. A longer run is shown in part. */
const SCAN_MAX = 1 << 16;

/**
 * The first runs of regions that a node has marked, for display. The runs may not cover all of its marks. The
 * cost does not depend on the region count.
 */
export function markedRuns({ marks }: Pick<NodeState, 'marks'>): InclusiveRun[] {
  const { regionCount, count } = marks;
  const runs: InclusiveRun[] = [];
  let shown = 0;
  let from = marks.nextOne(0);
  while (from >= 0 && runs.length < RUNS_SHOWN_MAX && shown < SCAN_MAX) {
    // If a kernel's marks are unknown, all regions are marked, and no scan is needed.
    const isRest = count - shown === regionCount - from;
    const limit = Math.min(regionCount, from + SCAN_MAX - shown);
    const end = isRest ? regionCount : endOfRun(marks.bytes, from, limit);
    runs.push([from, end - 1]);
    shown += end - from;
    from = marks.nextOne(end);
  }
  return runs;
}

/** The first region at or after `from` whose bit is clear; `limit` where there is none before. */
function endOfRun(bytes: Uint8Array, from: number, limit: number): number {
  let region = from;
  while (region < limit) {
    const byte = bytes[region >>> 3] as number;
    if ((region & 7) === 0 && byte === 0xff) region += 8;
    else if (((byte >> (region & 7)) & 1) === 1) region++;
    else return region;
  }
  return limit;
}

/** The first runs of regions that a node alone may recover; otherwise as {@link markedRuns}. */
export function leasedRuns({ leases }: Pick<NodeState, 'leases'>): InclusiveRun[] {
  const runs: InclusiveRun[] = [];
  for (const region of [...leases].sort((a, b) => a - b)) {
    const last = runs.at(-1);
    if (last !== undefined && last[1] + 1 === region) last[1] = region;
    else runs.push([region, region]);
  }
  return runs.slice(0, RUNS_SHOWN_MAX);
}
