import { hotRangesOf, routesLines } from '@dmlog/device-mapper/internal';
import { areSameRuns, type RegionRuns, regionsIn } from '@dmlog/log/internal';
import { describe, expect, it } from 'vitest';
import { BusyExtents, WINDOW_MS } from '../src/hot-extents/busy-extents.js';
import { type HotObservation, HotState } from '../src/hot-extents/hot-state.js';

const LIMIT = 2048;
const SECOND = 1000 / WINDOW_MS;

/** A mirror of a hundred times the limit, whose hot extents follow each choice at once. */
class Mirror {
  hot: RegionRuns = [];
  changes = 0;
  readonly #busy = new BusyExtents(100 * LIMIT, LIMIT);
  #seed = 1;

  /** A region among `count`, from `from` on. */
  readonly among = (from: number, count: number) => (): number => {
    this.#seed = (this.#seed * 48_271) % 2_147_483_647;
    return from + (this.#seed % count);
  };

  /** Returns the share of the last window's writes that were hot. */
  write(windows: number, writesPerWindow: number, next: () => number): number {
    let hotWrites = 0;
    for (let window = 0; window < windows; window++) {
      hotWrites = 0;
      for (let i = 0; i < writesPerWindow; i++) {
        const region = next();
        if (this.hot.some(([from, to]) => region >= from && region < to)) hotWrites++;
        else this.#busy.marked(region);
      }
      const chosen = this.#busy.choose(this.hot, hotWrites);
      if (!areSameRuns(chosen, this.hot)) this.changes++;
      this.hot = chosen;
      expect(regionsIn(chosen)).toBeLessThanOrEqual(LIMIT);
    }
    return hotWrites / writesPerWindow;
  }
}

describe('the choice of hot extents', () => {
  it('has a load that fits hot within a second, and cold soon after it ends', () => {
    const mirror = new Mirror();
    expect(mirror.write(SECOND, 500, mirror.among(4096, LIMIT))).toBeGreaterThan(0.95);
    mirror.write(4 * SECOND, 0, () => 0);
    expect(mirror.hot).toEqual([]);
  });

  it.each([50, 500, 20_000])('makes nothing hot for %i scattered writes in each window', (writes) => {
    const mirror = new Mirror();
    mirror.write(5 * SECOND, writes, mirror.among(0, 100 * LIMIT));
    expect(mirror.changes).toBe(0);
  });

  it('makes nothing hot for a fast stream, or for a trickle', () => {
    const mirror = new Mirror();
    let region = 0;
    mirror.write(20 * SECOND, 50, () => region++);
    mirror.write(20 * SECOND, 1, () => 7);
    expect(mirror.changes).toBe(0);
  });

  it('comes to rest under a load of twice the limit', () => {
    const mirror = new Mirror();
    expect(mirror.write(30 * SECOND, 1000, mirror.among(0, 2 * LIMIT))).toBeGreaterThan(0.4);
    expect(mirror.changes).toBeLessThan(3);
  });

  it('follows a load that moves, while some of the old one goes on', () => {
    const mirror = new Mirror();
    mirror.write(2 * SECOND, 500, mirror.among(0, LIMIT));
    const [old, moved] = [mirror.among(0, LIMIT), mirror.among(8 * LIMIT, LIMIT / 2)];
    let turn = 0;
    expect(mirror.write(4 * SECOND, 500, () => (turn++ % 10 === 0 ? old() : moved()))).toBeGreaterThan(0.9);
  });

  it('cools what was hot under a larger limit', () => {
    expect(new BusyExtents(100 * LIMIT, LIMIT).choose([[0, 2 * LIMIT]], 1000)).toEqual([]);
  });
});

describe('the order of steps', () => {
  const [A, B]: [RegionRuns, RegionRuns] = [[[0, 4]], [[8, 12]]];
  const QUIET: HotObservation = {
    routed: [],
    isOutdated: false,
    isAllowed: true,
    isDurable: false,
    chosen: null,
  };
  const found = (routed: RegionRuns | null, reads: 'open' | 'closed' | 'unknown'): HotState => {
    const state = new HotState();
    state.observe(routed, reads);
    return state;
  };

  it('keeps the old and the new extents dirty until the routes have changed', () => {
    const state = found(A, 'open');
    const sight = { ...QUIET, routed: A };
    expect(state.step({ ...sight, chosen: B })).toEqual({ keep: [...A, ...B], route: null });
    expect(state.step(sight)).toEqual({ keep: null, route: null });
    expect(state.step({ ...sight, isDurable: true })).toEqual({ keep: null, route: B });
    expect(state.step({ ...sight, routed: null })).toEqual({ keep: null, route: null });
    expect(state.step({ ...sight, routed: B })).toEqual({ keep: B, route: null });
  });

  it('routes nothing whose marks were given up on the way', () => {
    const state = found([], 'open');
    state.step({ ...QUIET, chosen: A });
    state.giveUp();
    state.observe([], 'open');
    expect(state.step({ ...QUIET, isDurable: true })).toEqual({ keep: [], route: null });
  });

  it.each([
    ['open', { keep: A, route: null }],
    ['closed', { keep: [], route: [] }],
    ['unknown', { keep: null, route: null }],
  ] as const)('goes on after a daemon that has left routes, and reads %s', (reads, step) => {
    expect(found(A, reads).step({ ...QUIET, routed: A })).toEqual(step);
  });
});

it('a table for routes ends with its mirror, and is read as it was written', () => {
  const lines = routesLines(100, { reads: 'R', writes: 'W' }, [
    [0, 16],
    [64, 128],
  ]);
  expect(lines).toEqual(['0 16 linear R 0', '16 48 linear W 16', '64 36 linear R 64']);
  expect(hotRangesOf(lines, 'W')).toEqual([
    [0, 16],
    [64, 100],
  ]);
});
