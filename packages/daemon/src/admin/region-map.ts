import timers from 'node:timers/promises';
import type { RegionMap } from '@dmlog/control/internal';
import type { DirtyLog } from '@dmlog/log';

/** Regions that are counted before other events of the process get their turn: some 100 µs. */
const REGIONS_PER_TURN = 1 << 20;

export interface RegionMapRange {
  readonly from: number;
  readonly to: number;
  readonly cells: number;
}

/**
 * The map of a log's regions `from..to-1` in at most `cells` cells. Counts in turns, so that requests are
 * served meanwhile: 2^32 regions take about a second, and the map of a log that is being written is of no
 * single moment.
 *
 * @param find returns the log. It is called at each turn, and null ends the count.
 */
export async function regionMap(
  find: () => DirtyLog | null,
  { from, to, cells }: RegionMapRange,
): Promise<RegionMap | null> {
  const regionsPerCell = Math.max(1, Math.ceil((to - from) / cells));
  const map: RegionMap = { from, to, regionsPerCell, inSync: [], clean: [] };
  let budget = REGIONS_PER_TURN;
  let log = find();
  for (let start = from; start < to; start += regionsPerCell) {
    const end = Math.min(to, start + regionsPerCell);
    let inSync = 0;
    let clean = 0;
    for (let at = start; at < end; ) {
      if (budget === 0) {
        await timers.setImmediate();
        budget = REGIONS_PER_TURN;
        log = find();
      }
      if (log === null) return null;
      const until = Math.min(end, at + budget);
      const counts = log.countRegions(at, until);
      inSync += counts.inSync;
      clean += counts.clean;
      budget -= until - at;
      at = until;
    }
    map.inSync.push(inSync);
    map.clean.push(clean);
  }
  return map;
}
