import { expect, it, vi } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { openStartLock, unlessStarting, withStartLock } from '../src/environment/start-lock.js';

function machine() {
  const directory = `${scratchDirectory()}/starts`;
  const stop = new AbortController();
  const startLock = (name: string) => openStartLock(name, directory);
  return { startLock, error: vi.fn(), signal: stop.signal, stop };
}

it('a start waits for the start of the same mirror only, and says so', async () => {
  const environment = machine();
  const order: string[] = [];
  const start = (name: string) => withStartLock(name, environment, async () => void order.push(name));
  const [second] = await withStartLock('m', environment, async () => {
    const waiting = start('m');
    await start('other');
    order.push('first');
    return [waiting];
  });
  await second;
  expect(order).toEqual(['other', 'first', 'm']);
  expect(environment.error.mock.calls).toEqual([
    ['dmlogctl: another command is starting m: waiting for it\n'],
  ]);
});

it('an interrupted wait does no work, and a failed start releases the lock', async () => {
  const environment = machine();
  const work = vi.fn(async () => 'done');
  const interrupted = withStartLock('m', environment, () => {
    const second = withStartLock('m', environment, work);
    environment.stop.abort();
    return second;
  });
  await expect(interrupted).rejects.toThrow('another command is still starting it');
  expect(work).not.toHaveBeenCalled();
  expect(await withStartLock('m', environment, work)).toBe('done');
});

it('work that a start makes needless is left out only during that start', async () => {
  const environment = machine();
  const work = vi.fn(async () => {});
  await withStartLock('m', environment, () => unlessStarting('m', environment, work));
  expect(work).not.toHaveBeenCalled();
  await unlessStarting('m', environment, work);
  expect(work).toHaveBeenCalledOnce();
});
