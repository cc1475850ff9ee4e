import { layoutFor } from '@dmlog/legs/internal';
import { expect, it } from 'vitest';
import { sectorsToGrowTo } from '../src/operations/grow-labelled.js';

const MIB = 1 << 20;
/** Of a mirror of 11 MiB. */
const mibOf = (sizeBytes: number, size?: string): number =>
  sectorsToGrowTo('m', layoutFor(16 * MIB), { name: 'sdb', sizeBytes }, size) / 2048;

it('a mirror grows to the size that is given, or to all that its smallest leg holds', () => {
  expect([mibOf(32 * MIB, '20M'), mibOf(32 * MIB), mibOf(16 * MIB)]).toEqual([20, 27, 11]);
});

it.each([
  ['10M', 32 * MIB, 'would cut off data'],
  ['20001K', 32 * MIB, 'a multiple of 4K'],
  ['28M', 32 * MIB, 'can have 27 MiB: sdb has no room for more'],
  ['7T', 2 ** 43, 'its log has no room'],
])('the size %s is refused', (size, diskBytes, why) => {
  expect(() => mibOf(diskBytes, size)).toThrow(why);
});
