import type { MakeLog } from '@dmlog/daemon';
import { CoreLog } from '@dmlog/log';
import { expect, it, onTestFinished } from 'vitest';
import { ModelledKernel, TestDaemon } from '../src/index.js';

async function start(makeLog: MakeLog = (...args) => new CoreLog(...args)): Promise<TestDaemon> {
  const daemon = await TestDaemon.start({ logTypes: new Map([['mine', makeLog]]) });
  onTestFinished(() => daemon.stop());
  return daemon;
}

it('a restart makes a new log, which finds the state of the old one', async () => {
  const made: CoreLog[] = [];
  const daemon = await start((...args) => made[made.push(new CoreLog(...args)) - 1] as CoreLog);
  const mirror = await daemon.createMirror('131072 mine 1024 nosync');
  // More than one request carries.
  await mirror.mark(...Array.from({ length: 100 }, (_, region) => region));
  await mirror.clear(4);
  const before = made.length;
  await daemon.restart();
  expect(made.length).toBeGreaterThan(before);
  expect([await mirror.isClean(99), await mirror.isClean(4)]).toEqual([false, true]);
  expect(await mirror.statusText()).toBe('1 mine');
  expect(daemon.status().logs).toMatchObject([{ inSyncCount: 128, dirtyCount: 99, needsTable: null }]);
});

it('a request waits while the daemon restarts', async () => {
  const daemon = await start();
  const mirror = await daemon.createMirror('16384 mine 1024 nosync');
  const restarted = daemon.restart();
  for (let region = 0; region < 16; region++) await mirror.mark(region);
  await restarted;
  expect(daemon.status().logs).toMatchObject([{ dirtyCount: 16, needsTable: null }]);
});

it('the kernel reconnects to a daemon that has lost its state, and nothing is in sync then', async () => {
  const daemon = await start();
  const mirror = await daemon.createMirror('16384 mine 1024 nosync');
  await daemon.restart({ loseState: true });
  expect(await mirror.isInSync(3)).toBe(false);
  expect(daemon.status().logs).toMatchObject([{ inSyncCount: 0, needsTable: 'reconnected' }]);
});

it("a refusal has the daemon's reason and errno", async () => {
  const daemon = await start();
  await expect(daemon.createMirror('16384 mien 1024')).rejects.toMatchObject({
    errno: 22,
    message: expect.stringMatching(/^the daemon refused "16384 mien 1024": .*mien/),
  });
  const mirror = await daemon.createMirror('16384 mine 1024');
  await expect(mirror.mark(16)).rejects.toThrow('the daemon refused MARK_REGION of mirror-2 with errno 22');
});

it('a log that throws fails the request at once', async () => {
  class Throws extends CoreLog {
    protected override onMarked(): void {
      throw new Error('my bug');
    }
  }
  const mirror = await (await start((...args) => new Throws(...args))).createMirror('16384 mine 1024 nosync');
  await expect(mirror.mark(1)).rejects.toThrow(/^MARK_REGION of mirror-1 failed: .*my bug/);
});

it('a kernel without a daemon says what is missing', async () => {
  await expect(new ModelledKernel().load('u', '16384 core 1024')).rejects.toThrow(
    'give openTransport to startDaemon',
  );
});
