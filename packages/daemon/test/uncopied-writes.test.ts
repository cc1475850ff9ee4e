import { expect, it, vi } from 'vitest';
import { UncopiedWrites } from '../src/cluster/resync/uncopied-writes.js';

const QUERY = { seq: 1, port: 0, region: 3, isWrite: true };

it('lets a write pass only once a suspend has ended all reads', async () => {
  const repeat = vi.fn();
  const hasReads = vi.fn(async () => false).mockResolvedValueOnce(true);
  const writes = new UncopiedWrites({ hasReads, repeat });
  expect([false, false, true].map((isSuspending) => writes.decide(QUERY, isSuspending))).toEqual(
    Array(3).fill('requeue'),
  );
  expect(hasReads).not.toHaveBeenCalled();
  for (const [round, step] of ['requeue', 'pass'].entries()) {
    expect(writes.decide(QUERY, true)).toBe('later');
    await vi.waitFor(() => expect(repeat).toHaveBeenCalledTimes(round + 1));
    expect(writes.decide(QUERY, true)).toBe(step);
  }
  expect(writes.decide(QUERY, false)).toBe('requeue');
});
