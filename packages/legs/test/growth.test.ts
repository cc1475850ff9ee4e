import { expect, it } from 'vitest';
import { sectorsToFound } from '../src/failover/growth.js';

it.each<[string, number | undefined, number[], number | null]>([
  ['the longer one if all nodes offer it', 32, [64, 64], 64],
  ['the recorded one if a node is absent', 32, [64], 32],
  ['the recorded one if a node offers another', 32, [64, 32], 32],
  ['the recorded one if that is longer', 64, [32, 32], 64],
  ["its table's if less is recorded", 16, [32], 32],
  ["its table's if nothing can be recorded", undefined, [64, 64], 32],
  ["its table's if all nodes offer that", undefined, [32, 32], 32],
  ['none without the record and a node', undefined, [32], null],
])('the founder of a growing log takes %s', (_, recordedSectors, offers, expected) => {
  const founding = { sectors: offers[0] as number, tableSectors: 32, recordedSectors, halted: [0, 1] };
  expect(sectorsToFound({ ...founding, offered: new Map(offers.entries()) })).toBe(expected);
});
