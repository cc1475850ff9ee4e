import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { findDifference, pastBadBlocks, type ReadableLeg } from '../src/devices/leg-differences.js';

const BYTES = 1 << 20;
const ALL = [{ from: 0, length: BYTES }];

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const legOf = (data: Uint8Array): ReadableLeg => ({
  read: async (target, position) => target.set(data.subarray(position, position + target.byteLength)),
  close: async () => {},
});
const disks = () => [new Uint8Array(BYTES), new Uint8Array(BYTES), new Uint8Array(BYTES)] as const;

async function search(legs: readonly Uint8Array[], ranges = ALL): Promise<number | null> {
  const found = findDifference(legs.map(legOf), ranges);
  await vi.advanceTimersByTimeAsync(60_000);
  return found;
}

it('names the sector in which one of three legs differs, if it lies in the ranges', async () => {
  const legs = disks();
  legs[2][BYTES - 1] = 1;
  expect(await search(legs)).toBe(BYTES - 512);
  expect(await search(legs, [{ from: 0, length: BYTES - 512 }])).toBeNull();
});

it('takes a write that reaches the second leg a second late for no difference', async () => {
  const [a, b] = disks();
  a[0] = 1;
  setTimeout(() => b.fill(1, 0, 1), 1000);
  expect(await search([a, b])).toBeNull();
});

it('finds a lost sector beside one that is written all the time', async () => {
  const [a, b] = disks();
  a.fill(1, 0, 1024);
  setInterval(() => a.set([(a[0] ?? 0) + 1]), 7);
  expect(await search([a, b])).toBe(512);
});

it('fails if a leg cannot be read', async () => {
  const [a] = disks();
  const dead = { ...legOf(a), read: () => Promise.reject(new Error('EIO')) };
  await expect(findDifference([legOf(a), dead], ALL)).rejects.toThrow('EIO');
});

const withBadBytes = (data: Uint8Array, isBad: (from: number, to: number) => boolean): ReadableLeg => ({
  ...legOf(data),
  read: (target, from) =>
    isBad(from, from + target.byteLength) ? Promise.reject(new Error('EIO')) : legOf(data).read(target, from),
});

it('compares past two bad areas of a leg, but not with a dead leg', async () => {
  const [a, b] = disks();
  const compare = (leg: ReadableLeg) => findDifference(pastBadBlocks([leg, legOf(b)], BYTES), ALL, []);
  const worn = withBadBytes(a, (from, to) => [0, BYTES / 2].some((byte) => from <= byte && byte < to));
  b[0] = 1;
  expect(await compare(worn)).toBeNull();
  b[8192] = 1;
  expect(await compare(worn)).toBe(8192);
  await expect(compare(withBadBytes(a, () => true))).rejects.toThrow('EIO');
});
