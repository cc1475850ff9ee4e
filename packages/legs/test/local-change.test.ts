import { expect, it } from 'vitest';
import { planLocalChange } from '../src/failover/local-change.js';
import { legOf, legsOf } from './lettered-legs.js';

/** `request`: `+c` adds, `-b` removes, and `^b` puts first. */
function plan(legs: string, request: string, unsound: string): string | null {
  const after = (sign: string): string | undefined => request.split(sign)[1]?.[0];
  const [add, remove = null, first] = ['+', '-', '^'].map(after);
  const wish = { add: add === undefined ? null : legOf(add), remove, first };
  const change = planLocalChange(legsOf(legs), wish, [...unsound]);
  if (change === null || typeof change === 'string') return change;
  const order = change.used.map(({ id }) => id).join('');
  return `${order}${change.needsNewLog ? ' sync' : ''}${change.leaving ? ` without ${change.leaving.id}` : ''}`;
}

it.each([
  ['AB', '+c', '', 'acb sync'],
  ['AB', '+c-a', '', 'bc sync without a'],
  ['AB', '+c', 'a', 'bac sync'],
  ['ABC', '-a', '', 'bc without a'],
  ['ABC', '-a', 'a', 'bc without a'],
  ['ABC', '-a', 'b', 'cb without a'],
  ['AbC', '-b', '', 'ac without b'],
  ['AB|c', '-c', '', 'ab without c'],
  ['A|b', '+c-b', '', 'ac sync'],
  ['AB', '^b', '', 'ba'],
  ['AB', '^a', '', null],
  ['AC', '+c-b', '', null],
])('%s with %s, and "%s" unsound, becomes %s', (legs, request, unsound, expected) => {
  expect(plan(legs, request, unsound)).toBe(expected);
});

it.each([
  ['AB', '+c-b', 'a', /no leg that would stay/],
  ['Ab', '+c-a', '', /no leg that would stay/],
  ['AB', '+c', 'ab', /no leg that would stay/],
  ['AB|c', '-b', '', /only one working leg/],
  ['AB', '^b', 'b', /lacks data/],
])('%s with %s, and "%s" unsound, is refused', (legs, request, unsound, expected) => {
  expect(plan(legs, request, unsound)).toMatch(expected);
});
