import { describe, expect, it } from 'vitest';
import { type EventCounts, firstEvents, judgeEvents } from '../src/devices/mirror-events.js';

const device = (events: number, name = 'm') => ({ name, events });
const UNKNOWN: EventCounts = [0, 0];

/** Whether a leg has failed, at each look: events, whether all is in sync, name. */
function looks(seen: EventCounts, ...seq: [events: number, isInSync: boolean, name?: string][]): boolean[] {
  let words = seen;
  return seq.map(([events, isInSync, name]) => {
    const judged = judgeEvents(words, device(events, name), isInSync);
    words = judged.counts;
    return judged.hasFailed;
  });
}

describe("the events of a mirror's device", () => {
  it('tell of the first sync once, whenever that is', () => {
    expect(looks(firstEvents(device(4)), [5, true], [5, true])).toEqual([false, false]);
    expect(looks(firstEvents(device(4)), [4, false], [4, true], [5, true])).toEqual([false, false, false]);
  });

  it('tell of a leg that failed: in sync, while regions are copied, and at the same time as the sync', () => {
    expect(looks(firstEvents(device(4)), [5, true], [6, true])).toEqual([false, true]);
    expect(looks(firstEvents(device(4)), [5, false])).toEqual([true]);
    expect(looks(firstEvents(device(4)), [6, true])).toEqual([true]);
  });

  it('tell of a name that changed, which is no failure, unless there is another', () => {
    const seen = judgeEvents(firstEvents(device(0)), device(1), true).counts;
    expect(looks(seen, [2, true, 'n'], [2, true, 'n'])).toEqual([false, false]);
    expect(looks(seen, [3, true, 'n'])).toEqual([true]);
  });

  it('tell nothing by a look that a later one has overtaken', () => {
    expect(looks(firstEvents(device(4)), [5, true], [4, true], [5, true])).toEqual([false, false, false]);
  });

  it('count from the first look where nothing is known, and past the largest number', () => {
    expect(looks(UNKNOWN, [9, true], [9, true], [10, true])).toEqual([false, false, true]);
    expect(looks(firstEvents(device(0x7fff_ffff)), [0x8000_0000, true], [0x8000_0001, true])).toEqual([
      false,
      true,
    ]);
  });
});
