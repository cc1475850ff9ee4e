import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { pollFor, serialQueue, sleep, timeoutsByKey } from '../src/index.js';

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

it.each([
  ['a result', 3, null, [null, 3]],
  ['the end of the time', 99, null, [undefined, 6]],
  ['an abort', 99, 250, [undefined, 3]],
])('polls until %s', async (_, readyAt, abortMs, expected) => {
  const abort = new AbortController();
  if (abortMs !== null) setTimeout(() => abort.abort(), abortMs);
  let polls = 0;
  const result = pollFor(() => (++polls === readyAt ? null : undefined), 1000, { signal: abort.signal });
  await vi.runAllTimersAsync();
  expect([await result, polls]).toEqual(expected);
});

it('runs queued tasks in their order, also after one has failed', async () => {
  const enqueue = serialQueue();
  const ended: string[] = [];
  const failing = enqueue(() => sleep(100).then(() => Promise.reject(new Error('first'))));
  void failing.catch((error: Error) => ended.push(error.message));
  void enqueue(() => sleep(1).then(() => ended.push('second')));
  await vi.runAllTimersAsync();
  expect(ended).toEqual(['first', 'second']);
});

it('begins an urgent task at once only in an idle queue', async () => {
  const enqueue = serialQueue();
  const begun: number[] = [];
  const add = (task: number): Promise<number> => enqueue(async () => begun.push(task), true);
  const both = [add(1), add(2)];
  expect(begun).toEqual([1]);
  await Promise.all(both);
  void add(3);
  expect(begun).toEqual([1, 2, 3]);
});
