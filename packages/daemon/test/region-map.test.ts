import { MAP_CELLS_MAX } from '@dmlog/control/internal';
import type { DirtyLog } from '@dmlog/log';
import { describe, expect, it } from 'vitest';
import { regionMap } from '../src/admin/region-map.js';

const REGIONS = 2 ** 32 - 1;
/** So many may be counted before others get their turn. */
const REGIONS_PER_TURN = 2 ** 20;

/** Stands for a log of {@link REGIONS}: has no bitmaps, and watches how it is asked. */
class CountingLog {
  /** Out of sync, and marked. */
  readonly stale: readonly number[];
  readonly marked: readonly number[];
  askedTo = 0;
  turns = 0;
  mostPerTurn = 0;
  #thisTurn = 0;

  constructor(stale: readonly number[], marked: readonly number[]) {
    this.stale = stale;
    this.marked = marked;
  }

  readonly find = (): DirtyLog => {
    this.turns++;
    this.#thisTurn = 0;
    return this as unknown as DirtyLog;
  };

  countRegions(from: number, to: number): { inSync: number; clean: number } {
    expect(from).toBe(this.askedTo);
    expect(to).toBeGreaterThan(from);
    this.askedTo = to;
    this.#thisTurn += to - from;
    this.mostPerTurn = Math.max(this.mostPerTurn, this.#thisTurn);
    const within = (regions: readonly number[]) => regions.filter((r) => r >= from && r < to).length;
    const inSync = to - from - within(this.stale);
    return { inSync, clean: inSync - within(this.marked) };
  }
}

describe('the map of 2^32 - 1 regions', () => {
  it.each([1, 1000, MAP_CELLS_MAX])('in %i cells counts each region once, in turns', async (cells) => {
    const [middle, last] = [2 ** 31, REGIONS - 1];
    const log = new CountingLog([0, last], [middle, last - 1]);
    const map = await regionMap(log.find, { from: 0, to: REGIONS, cells });
    expect(log.askedTo).toBe(REGIONS);
    expect(log.mostPerTurn).toBeLessThanOrEqual(REGIONS_PER_TURN);
    expect(log.turns).toBe(Math.ceil(REGIONS / REGIONS_PER_TURN));
    const { inSync = [], clean = [], regionsPerCell = 0 } = map ?? {};
    expect(inSync).toHaveLength(cells);
    const sum = (counts: readonly number[]) => counts.reduce((total, count) => total + count, 0);
    expect([sum(inSync), sum(clean)]).toEqual([REGIONS - 2, REGIONS - 4]);
    // Each where it belongs.
    const missing = new Map<number, number>();
    for (const region of [0, middle, last - 1, last]) {
      const cell = Math.floor(region / regionsPerCell);
      missing.set(cell, (missing.get(cell) ?? 0) + 1);
    }
    const sizeOf = (cell: number) => Math.min(regionsPerCell, REGIONS - cell * regionsPerCell);
    const found = clean.flatMap((count, cell) =>
      count === sizeOf(cell) ? [] : [[cell, sizeOf(cell) - count]],
    );
    expect(found).toEqual([...missing]);
  });

  it('has its last regions, one in a cell', async () => {
    const log = new CountingLog([REGIONS - 1], [REGIONS - 3]);
    log.askedTo = REGIONS - 4;
    const map = await regionMap(log.find, { from: REGIONS - 4, to: REGIONS, cells: 100 });
    expect(map).toMatchObject({ regionsPerCell: 1, inSync: [1, 1, 1, 0], clean: [1, 0, 1, 0] });
  });
});
