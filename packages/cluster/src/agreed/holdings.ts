import type { NodeState } from './node-state.js';

/** Regions from the first to the last one, both included. */
export type RegionRun = [from: number, to: number];

/** Runs that are told of a node's regions: enough to see where it is at work. */
export const RUNS_TOLD_MAX = 4;

/** Marked regions that are looked through for the ends of a node's runs. A longer run is told in part. */
const LOOKED_THROUGH_MAX = 1 << 16;

/**
 * The first runs of regions that a node has marked, for display. The runs may not cover all of its marks. The
 * cost does not depend on the region count.
 */
export function markedRuns({ marks }: Pick<NodeState, 'marks'>): RegionRun[] {
  const { regionCount, count } = marks;
  const runs: RegionRun[] = [];
  let told = 0;
  let from = marks.nextOne(0);
  while (from >= 0 && runs.length < RUNS_TOLD_MAX && told < LOOKED_THROUGH_MAX) {
    // If nothing is known of a kernel, all regions are marked: there is no need to look.
    const isRest = count - told === regionCount - from;
    const limit = Math.min(regionCount, from + LOOKED_THROUGH_MAX - told);
    const end = isRest ? regionCount : endOfRun(marks.bytes, from, limit);
    runs.push([from, end - 1]);
    told += end - from;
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
export function leasedRuns({ leases }: Pick<NodeState, 'leases'>): RegionRun[] {
  const runs: RegionRun[] = [];
  for (const region of [...leases].sort((a, b) => a - b)) {
    const last = runs.at(-1);
    if (last !== undefined && last[1] + 1 === region) last[1] = region;
    else runs.push([region, region]);
  }
  return runs.slice(0, RUNS_TOLD_MAX);
}
