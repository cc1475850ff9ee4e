import { setImmediate } from 'node:timers/promises';
import { Effects, ReplyKind } from '@dmlog/log';
import { type FrameView, RequestType } from '@dmlog/protocol';
import { expect, it, vi } from 'vitest';
import { WriteRetry } from '../src/logs/write-retry.js';

const request = (type: number): FrameView => ({ type, seq: 1 }) as FrameView;

function open(isLone = false) {
  const [write, replyCount] = [vi.fn(() => true), vi.fn()];
  const serving = { isServed: () => true, whenServed: vi.fn(), reply: vi.fn() };
  const disk = { regionCount: 8, hasFailedFlush: true };
  const retry = new WriteRetry({
    ...serving,
    disk,
    isLone: () => isLone,
    hasFailed: false,
    isWriting: () => true,
    write,
    replyCount,
  });
  const ask = (): ReplyKind => {
    const effects = new Effects();
    effects.value(7);
    retry.served(request(RequestType.GET_SYNC_COUNT), 2, effects);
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

it.each([true, false])(
  'makes writes wait for the log, and then wants a table, only for a lone leg: %s',
  (isLone) => {
    const { retry } = open(isLone);
    const after = (errno: number | null) => {
      const effects = new Effects();
      if (errno !== null) retry.written(errno);
      effects.pair(0, 8);
      retry.served(request(RequestType.IS_REMOTE_RECOVERING), 2, effects);
      return { waits: effects.first === 1, needsTable: retry.needsTable };
    };
    expect(after(null).waits).toBe(isLone);
    expect(after(5)).toEqual({ waits: isLone, needsTable: false });
    expect(after(0)).toEqual({ waits: false, needsTable: isLone });
  },
);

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
