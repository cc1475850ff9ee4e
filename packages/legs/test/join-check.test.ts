import { expect, it } from 'vitest';
import { awaitsChecks, checkedJoins, uncheckedJoins } from '../src/cluster/join-check.js';

const joiner = { joins: 'j', checkedFor: [] };
const live = { joins: null, checkedFor: [] };

it('a joining node waits until a node with a live table has checked its legs', () => {
  expect(awaitsChecks(joiner, [joiner, live])).toBe(true);
  expect(uncheckedJoins(live, [joiner, live])).toEqual(['j']);
  expect(checkedJoins(live, [joiner], false)).toEqual([]);
  const checked = { ...live, checkedFor: checkedJoins(live, [joiner], true) };
  expect(awaitsChecks(joiner, [joiner, checked])).toBe(false);
  expect(uncheckedJoins(checked, [joiner, checked])).toEqual([]);
  expect(checkedJoins(checked, [joiner], false)).toEqual(['j']);
});

it('a check counts only for the join that it was made for', () => {
  const again = { ...joiner, joins: 'k' };
  const checked = { ...live, checkedFor: ['j'] };
  expect(awaitsChecks(again, [checked])).toBe(true);
  expect(checkedJoins(checked, [again], false)).toEqual([]);
});

it('a joining node does not wait for an older daemon', () => {
  expect(awaitsChecks(joiner, [joiner, {}])).toBe(false);
});
