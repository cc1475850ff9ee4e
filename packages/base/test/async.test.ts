import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { timeoutsByKey } from '../src/index.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

it('begins no call for a key until all its overdue calls have ended', async () => {
  const inTime = timeoutsByKey(1000);
  const ends: ((error: Error) => void)[] = [];
  const hang = () => new Promise<string>((_, reject) => void ends.push(reject));
  const answer = vi.fn(async () => 'answer');

  const hanging = Promise.all([inTime('a', hang), inTime('a', hang)]);
  await vi.advanceTimersByTimeAsync(1000);
  expect(await hanging).toEqual([undefined, undefined]);
  expect(await inTime('b', async () => 'other')).toBe('other');

  expect(ends).toHaveLength(2);
  for (const end of ends) {
    expect(await inTime('a', answer)).toBeUndefined();
    end(new Error('EIO'));
    await vi.advanceTimersByTimeAsync(0);
  }
  expect(answer).not.toHaveBeenCalled();
  expect(await inTime('a', answer)).toBe('answer');
});
