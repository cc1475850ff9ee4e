import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { openTableLock, withTableLock } from '../src/environment/table-lock.js';

it('the lock is shared within a process, and keeps others out until its last taker is done', () => {
  const path = scratchDirectory();
  const [own, other] = [openTableLock(path), openTableLock(path)];
  for (const release of [own(), own()]) {
    expect(other()).toBeNull();
    release?.();
  }
  const release = other();
  expect([typeof release, own()]).toEqual(['function', null]);
  release?.();
});

it('work that fails releases the lock, and a taker that gives up does no work', async () => {
  const path = scratchDirectory();
  const onLate = (): never => {
    throw new Error('late');
  };
  const inTurn = (work: () => Promise<unknown>) =>
    withTableLock(openTableLock(path), { waitMs: 0, onLate }, work);
  const work = vi.fn(async () => 'done');
  await expect(inTurn(() => inTurn(work))).rejects.toThrow('late');
  expect(work).not.toHaveBeenCalled();
  expect(await inTurn(work)).toBe('done');
});

it('a machine without device-mapper has no lock to wait for', () => {
  expect(openTableLock(join(scratchDirectory(), 'absent'))()).toBeTypeOf('function');
});
