import { setImmediate } from 'node:timers/promises';
import { Effects, ReplyKind } from '@dmlog/log';
import { expect, it, vi } from 'vitest';
import { WriteRetry } from '../src/logs/write-retry.js';

function open() {
  const [write, replyCount] = [vi.fn(() => true), vi.fn()];
  const serving = { isServed: () => true, whenServed: vi.fn(), reply: vi.fn() };
  const retry = new WriteRetry({ ...serving, regionCount: 8, hasFailed: false, write, replyCount });
  const ask = (): ReplyKind => {
    const effects = new Effects();
    effects.value(7);
    retry.delayCount(1, 2, effects);
    return effects.reply;
  };
  return { retry, ask, write, replyCount };
}

it('answers at once while the log is written', () => {
  const { retry, ask, write } = open();
  retry.written(5);
  retry.written(0);
  expect(ask()).toBe(ReplyKind.VALUE);
  expect(write).not.toHaveBeenCalled();
});

it.each([0, 5])('lets the kernel write only after another try, which ends with errno %i', async (errno) => {
  const { retry, ask, write, replyCount } = open();
  retry.written(5);
  expect(ask()).toBe(ReplyKind.LATER);
  await setImmediate();
  expect([write.mock.calls.length, replyCount.mock.calls.length]).toEqual([1, 0]);
  retry.written(errno);
  await setImmediate();
  expect(replyCount.mock.calls).toEqual([[1, 2, 7]]);
});
