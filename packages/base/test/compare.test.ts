import { expect, it } from 'vitest';
import { compareText, isAllZeros } from '../src/index.js';

it('orders text', () => {
  expect(['sdb', 'sdaa', 'sda'].sort(compareText)).toEqual(['sda', 'sdaa', 'sdb']);
});

it('finds a set byte at any place', () => {
  const cases = [[], [0], [0, 0, 0], [1], [1, 1], [1, 0, 0], [0, 1, 0], [0, 0, 1]];
  expect(cases.filter((bytes) => isAllZeros(Uint8Array.from(bytes)))).toEqual(cases.slice(0, 3));
});
