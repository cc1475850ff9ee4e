import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { awaitEarlierWrites } from '../src/devices/earlier-writes.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Starts a wait. `after` lets time pass, and returns its state. */
function wait(inMirror: number, onLeg: number) {
  const counts = { inMirror, onLeg, ended: 1000, isWanted: true };
  const counter = (deviceNumber: string, inFlight: () => number) => ({
    deviceNumber,
    inFlight: async () => inFlight(),
    ended: async () => counts.ended,
  });
  let state = 'waits';
  awaitEarlierWrites(
    {
      mirrors: [counter('253:0', () => counts.inMirror)],
      legs: [counter('8:0', () => 0), counter('8:16', () => counts.onLeg)],
    },
    () => counts.isWanted,
  ).then(
    () => (state = 'done'),
    (error: Error) => (state = error.message),
  );
  const after = async (ms: number): Promise<string> => {
    await vi.advanceTimersByTimeAsync(ms);
    return state;
  };
  return { counts, after };
}

it('does not wait for an idle mirror, whatever else writes its legs', async () => {
  expect(await wait(0, 3).after(0)).toBe('done');
});

it('waits for an fsync that only the mirror counts', async () => {
  const { counts, after } = wait(1, 0);
  expect(await after(500)).toBe('waits');
  counts.inMirror = 0;
  expect(await after(50)).toBe('done');
});

it('does not wait for ever for writes that the mirror holds back', async () => {
  expect(await wait(1, 0).after(1100)).toBe('done');
});

it('waits until a busy leg has ended its queue many times', async () => {
  const { counts, after } = wait(4, 4);
  await after(1100);
  counts.ended += 8;
  expect(await after(5000)).toBe('waits');
  counts.ended += 56;
  expect(await after(50)).toBe('done');
});

it('fails for a leg that keeps a write', async () => {
  expect(await wait(1, 1).after(32_000)).toBe('leg 8:16 has had writes under way for 30 s');
});

it('ends when its result is not needed', async () => {
  const { counts, after } = wait(1, 1);
  expect(await after(2000)).toBe('waits');
  counts.isWanted = false;
  expect(await after(50)).toBe('done');
});
