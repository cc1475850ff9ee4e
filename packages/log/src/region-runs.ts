/** Regions `from..to-1`. */
export type RegionRun = readonly [from: number, to: number];

/** Runs in ascending order. No two of them touch. */
export type RegionRuns = readonly RegionRun[];

/** The runs that cover the same regions as `runs`, which may overlap and come in any order. */
export function mergeRuns(runs: readonly RegionRun[]): RegionRuns {
  const merged: [number, number][] = [];
  for (const [from, to] of [...runs].sort(([a], [b]) => a - b)) {
    const last = merged.at(-1);
    if (last !== undefined && from <= last[1]) last[1] = Math.max(last[1], to);
    else merged.push([from, to]);
  }
  return merged;
}

export const areSameRuns = (a: RegionRuns, b: RegionRuns): boolean =>
  a.length === b.length && a.every(([from, to], i) => from === b[i]?.[0] && to === b[i]?.[1]);

export const regionsIn = (runs: RegionRuns): number => runs.reduce((sum, [from, to]) => sum + to - from, 0);

export function runsHave(runs: RegionRuns, region: number): boolean {
  let low = 0;
  for (let high = runs.length; low < high; ) {
    const middle = (low + high) >>> 1;
    if ((runs[middle] as RegionRun)[1] <= region) low = middle + 1;
    else high = middle;
  }
  return low < runs.length && (runs[low] as RegionRun)[0] <= region;
}
