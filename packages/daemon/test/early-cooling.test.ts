import { expect, it, vi } from 'vitest';
import { EarlyCooling } from '../src/hot-extents/early-cooling.js';

it('does not delay a suspend if nothing can cool', () => {
  expect(new EarlyCooling().defers(false, vi.fn(), 0)).toBe(false);
});

it.for([
  ['the extents are cold, or a leg has failed', false, 600],
  ['a second has passed', true, 1000],
] as const)('delays a suspend until %s, and only once', ([, canCool, nowMs]) => {
  const cooling = new EarlyCooling();
  const repeat = vi.fn();
  expect(cooling.defers(true, repeat, 0)).toBe(true);
  cooling.check(true, 500);
  expect(repeat).not.toHaveBeenCalled();
  cooling.check(canCool, nowMs);
  cooling.check(canCool, nowMs);
  expect(repeat).toHaveBeenCalledOnce();
  expect(cooling.defers(true, repeat, nowMs)).toBe(false);
  expect(cooling.isWanted).toBe(true);
});
