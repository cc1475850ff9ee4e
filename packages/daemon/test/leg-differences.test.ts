import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { findDifference, type ReadableLeg } from '../src/devices/leg-differences.js';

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
