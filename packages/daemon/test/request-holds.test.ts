import { Errno } from '@dmlog/protocol';
import { expect, it, vi } from 'vitest';
import { RequestHolds } from '../src/requests/request-holds.js';

function holdUntilEnded(holds: RequestHolds, uuid: string): () => Promise<void> {
  let end = (): void => {};
  const held = holds.during(uuid, () => new Promise((resolve) => (end = resolve)));
  return () => {
    end();
    return held;
  };
}

it('holds the requests of one mirror until the last of two rewrites has ended', async () => {
  const reply = vi.fn();
  const holds = new RequestHolds(reply);
  const [endFirst, endSecond] = [holdUntilEnded(holds, 'm'), holdUntilEnded(holds, 'm')];
  expect([holds.defers('m', 1, 0), holds.defers('other', 2, 0)]).toEqual([true, false]);
  await endFirst();
  expect(holds.defers('m', 3, 0)).toBe(true);
  expect(reply).not.toHaveBeenCalled();
  await endSecond();
  expect(reply.mock.calls).toEqual([1, 3].map((seq) => [seq, 0, Errno.EAGAIN]));
  expect(holds.isEmpty).toBe(true);
});

it('ends a hold whose work fails', async () => {
  const holds = new RequestHolds(vi.fn());
  await expect(holds.during('m', () => Promise.reject(new Error('EIO')))).rejects.toThrow('EIO');
  expect(holds.defers('m', 1, 0)).toBe(false);
});

it('answers nothing once it is closed', async () => {
  const reply = vi.fn();
  const holds = new RequestHolds(reply);
  const end = holdUntilEnded(holds, 'm');
  holds.defers('m', 1, 0);
  holds.close();
  await end();
  expect(reply).not.toHaveBeenCalled();
});
