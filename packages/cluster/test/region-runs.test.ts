import { describe, expect, it } from 'vitest';
import { leasedRuns, markedRuns } from '../src/agreed/region-runs.js';
import { TrackedBitmap } from '../src/agreed/tracked-bitmap.js';

const REGIONS = 2 ** 20;

function marked(...runs: readonly (readonly [from: number, to: number])[]) {
  const marks = new TrackedBitmap(REGIONS, { searchZeros: false });
  for (const [from, to] of runs) marks.setRange(from, to + 1);
  return markedRuns({ marks });
}

describe('what a node holds', () => {
  it('is told by its first runs', () => {
    expect(marked()).toEqual([]);
    expect(marked([3, 3])).toEqual([[3, 3]]);
    expect(marked([0, 6], [8, 29], [100, 100], [REGIONS - 9, REGIONS - 1])).toEqual([
      [0, 6],
      [8, 29],
      [100, 100],
      [REGIONS - 9, REGIONS - 1],
    ]);
    expect(marked([1, 1], [3, 3], [5, 5], [7, 7], [9, 9])).toEqual([
      [1, 1],
      [3, 3],
      [5, 5],
      [7, 7],
    ]);
    expect(leasedRuns({ leases: [7, 9, 8, 1, 20, 30, 40] })).toEqual([
      [1, 1],
      [7, 9],
      [20, 20],
      [30, 30],
    ]);
    expect(leasedRuns({ leases: [] })).toEqual([]);
  });

  it('is looked through in part where a run is long, and not at all where all regions are marked', () => {
    const runs = marked([5, 5], [64, REGIONS - 2]);
    expect(runs).toEqual([
      [5, 5],
      [64, 65_598],
    ]);
    const all = {
      regionCount: 2 ** 32 - 1,
      count: 2 ** 32 - 1,
      nextOne: (from: number) => (from < 2 ** 32 - 1 ? from : -1),
      get bytes(): Uint8Array {
        throw new Error('looked through');
      },
    };
    expect(markedRuns({ marks: all as unknown as TrackedBitmap })).toEqual([[0, 2 ** 32 - 2]]);
  });
});
