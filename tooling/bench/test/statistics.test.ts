import { describe, expect, it } from 'vitest';
import { isJudged, judgeStateCost, type StateRatios } from '../src/cluster/state-verdicts.js';
import { type Footprint, median, type RunReport, ratioOfRounds, type Summary } from '../src/index.js';
import type { RoundReports } from '../src/rounds.js';
import { medianWithin } from '../src/statistics.js';
import { judgeFootprint, judgeOneCore, judgeSizes } from '../src/targets.js';

describe('ratioOfRounds', () => {
  it('compares within a round, so that a slow spell of the machine cancels out', () => {
    expect(ratioOfRounds([10, 100, 1000], [5, 50, 500])).toEqual({ median: 2, min: 2, max: 2, rounds: 3 });
  });

  it('is not moved by one disturbed round', () => {
    expect(ratioOfRounds([10, 10, 900], [10, 10, 10])?.median).toBe(1);
  });

  it('is undefined without a common round', () => {
    expect(ratioOfRounds([undefined], [1])).toBeUndefined();
    expect(ratioOfRounds([1], [0])).toBeUndefined();
  });

  it('takes the mean of two middles', () => {
    expect(median([4, 1, 3, 2])).toBe(2.5);
  });
});

function summary(p50: number): Summary {
  return { count: 1, mean: p50, min: p50, p50, p90: p50, p99: p50, p999: p50, max: p50 };
}

function report(p50: number, rate: number): RunReport {
  const types = { IN_SYNC: summary(p50), FLUSH: summary(p50) };
  const none = { lost: 0, again: 0, stale: 0, foreign: 0, reopened: 0 };
  return {
    what: '',
    wallNs: 1,
    requests: 1,
    cycles: 1,
    requestsPerSecond: rate,
    types,
    cycle: summary(2 * p50),
    ...none,
  };
}

function rounds(p50: number, rate: number, large = p50): RoundReports {
  const of = (value: number, perSecond: number) =>
    new Map(
      ['types', 'write', 'resync', '16 mirrors write', '16 pipelined'].map((key) => [
        key,
        [report(value, perSecond)],
      ]),
    );
  const singled = of(p50, rate);
  for (const key of ['types', 'write', 'resync']) singled.set(`${key} @2^27`, [report(large, rate)]);
  return new Map([
    ['echo', of(100, 1000)],
    ['singled', singled],
  ]);
}

describe('verdicts', () => {
  it('pass at the limit and miss beyond it', () => {
    expect(judgeOneCore(rounds(130, 800)).map(({ passed }) => passed)).toEqual([true, true, true]);
    expect(judgeOneCore(rounds(131, 799)).map(({ passed }) => passed)).toEqual([false, false, false]);
    expect(judgeSizes(rounds(100, 1000, 120))[0]?.passed).toBe(true);
    expect(judgeSizes(rounds(100, 1000, 121))[0]?.passed).toBe(false);
  });

  it('miss what was not measured', () => {
    expect(judgeSizes(new Map())[0]).toMatchObject({ passed: false, value: 'not measured' });
  });

  it('judge every cost of the footprint on its own', () => {
    const run = report(1, 1);
    const good: Footprint = {
      rssEmptyBytes: 1,
      rssOneMirrorBytes: 90 << 20,
      peakRssOneMirrorBytes: 1,
      bitsPerRegion: 6,
      peakBitsPerRegion: 6,
      idleSeconds: 3,
      idleTicks: 0,
      idleMicroseconds: 0,
      disk: {
        cycles: 1,
        idleBytesPerCycle: 4096,
        laterBytesPerCycle: 0,
        hotBytesPerCycle: 0,
        idleReport: run,
        hotReport: run,
      },
    };
    expect(judgeFootprint(good).every(({ passed }) => passed)).toBe(true);
    const bad: Footprint = {
      ...good,
      idleTicks: 1,
      rssOneMirrorBytes: (90 << 20) + 1,
      bitsPerRegion: 6.1,
      disk: { ...good.disk, idleBytesPerCycle: 8192, hotBytesPerCycle: 1 },
    };
    expect(judgeFootprint(bad).some(({ passed }) => passed)).toBe(false);
  });
});

describe('medianWithin', () => {
  it('leaves out as many at each end as may be, with a chance of 95 %', () => {
    const upTo = (n: number) => Array.from({ length: n }, (_, i) => n - i);
    // From tables of the binomial of 1/2: below six values nothing may be left out.
    expect(medianWithin(upTo(5))).toEqual([1, 5]);
    expect(medianWithin(upTo(6))).toEqual([1, 6]);
    expect(medianWithin(upTo(9))).toEqual([2, 8]);
    expect(medianWithin(upTo(21))).toEqual([6, 16]);
    expect(medianWithin([7])).toEqual([7, 7]);
  });
});

describe('the cost of runtime state', () => {
  const good: StateRatios = new Map([
    ['writes: whole cycle', [1.05, 1.04, 1.05, 1.06, 1.05]],
    // Answered in memory within two microseconds: shown.
    ['writes: CLEAR', [1.2, 1.2, 1.2, 1.2, 1.2]],
  ]);
  const passes = (oneNode: StateRatios) =>
    judgeStateCost({ oneNode, threeNodes: good, processes: good }).map(({ passed }) => passed);

  it('is judged by whole cycles and what waits for the ring, at the limit', () => {
    expect(passes(good)).toEqual([true, true, true]);
    const above = [1.06, 1.05, 1.06, 1.06, 1.06];
    expect(passes(new Map([...good, ['flushes: FLUSH with a new mark', above]]))).toEqual([
      false,
      true,
      true,
    ]);
    expect(isJudged('work: GET_RESYNC_WORK that asks')).toBe(true);
    expect(isJudged('types: FLUSH after marks')).toBe(false);
  });

  it('is not judged well where rounds differ too much to tell, nor where nothing was measured', () => {
    expect(passes(new Map([['writes: whole cycle', [0.9, 1, 1, 1, 1.1]]]))[0]).toBe(false);
    // All of them below the limit tell enough.
    expect(passes(new Map([['writes: whole cycle', [0.9, 0.95, 1, 1, 1.04]]]))[0]).toBe(true);
    expect(passes(new Map())[0]).toBe(false);
  });
});
