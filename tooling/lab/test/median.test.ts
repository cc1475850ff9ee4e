import { expect, it } from 'vitest';
import { medianInterval } from '../src/bench/median.js';

const ranks = (count: number): number[] => Array.from({ length: count }, (_, i) => count - i);

// The ranks are those of the sign test at 5 %.
it.each([
  [5, null],
  [6, [1, 6]],
  [10, [2, 9]],
  [20, [6, 15]],
  [100, [40, 61]],
])('the interval of the median of %i values', (count, interval) => {
  expect(medianInterval(ranks(count))).toEqual(interval);
});
