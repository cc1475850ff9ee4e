import { expect, it, vi } from 'vitest';
import { UncopiedWrites } from '../src/resync/uncopied-writes.js';

const QUERY = { seq: 1, port: 0, region: 3, isWrite: true };

it('lets a write pass only once a suspend has blocked and ended all reads', async () => {
  const repeat = vi.fn();
  const hasReads = vi.fn(async () => false).mockResolvedValueOnce(true);
  const writes = new UncopiedWrites({ hasReads, repeat });
  const write = (isSuspending: boolean, nowMs: number): string => {
    writes.observe(isSuspending, nowMs);
    return writes.decide(QUERY, isSuspending, nowMs);
  };
  expect([write(false, 0), write(false, 400), write(true, 800)]).toEqual(Array(3).fill('requeue'));
  // A slow read keeps the worker busy.
  writes.observe(true, 810);
  expect(write(true, 1200)).toBe('requeue');
  expect(hasReads).not.toHaveBeenCalled();
  for (const [round, step] of ['requeue', 'pass'].entries()) {
    expect(write(true, 1600)).toBe('later');
    await vi.waitFor(() => expect(repeat).toHaveBeenCalledTimes(round + 1));
    expect(write(true, 1600)).toBe(step);
  }
  expect(write(false, 2000)).toBe('requeue');
});

it('does not take the wait for a lost reply for an idle worker', () => {
  const writes = new UncopiedWrites({ hasReads: async () => false, repeat: vi.fn() });
  const steps = [0, 15_000, 15_400].map((nowMs) => {
    writes.observe(true, nowMs);
    return writes.decide(QUERY, true, nowMs);
  });
  expect(steps).toEqual(['requeue', 'requeue', 'later']);
});
