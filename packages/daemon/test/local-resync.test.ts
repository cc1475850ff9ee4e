import { DiskLog, imageBytes, parseConstructor, writeImageRecord } from '@dmlog/log';
import { expect, it } from 'vitest';
import { LocalResync, type LocalResyncInit } from '../src/resync/local-resync.js';
import { leg } from './helpers/mirror-machine.js';

/** Plans a table of three complete legs. Those at `pulled` vanish one by one, each just before a check. */
async function plan(pulled: readonly number[], onMirror: number | null = null) {
  const parameters = parseConstructor('64 disk /dev/log 8');
  const image = new Uint8Array(imageBytes(8, 512));
  const log = new DiskLog({ parameters, deviceNumber: '7:0', blockBytes: 512, image });
  const devices = [leg(0), leg(1), leg(2)];
  log.image.set(new Uint8Array(Uint32Array.of(0x4d695272, 2, 8, 0).buffer));
  writeImageRecord(log.image, {
    ...parameters,
    madeByNosync: true,
    tracksLegs: true,
    devices,
    inTable: 3,
    boot: null,
  });
  let checks = 0;
  const isGone = (at: number): boolean => pulled.slice(0, checks).includes(at);
  const legs = {
    survey: async () => devices.map((one, at) => ({ ...one, at, isPulled: isGone(at) })),
    mayWrite: async (asked: readonly { at: number }[]) => {
      checks++;
      return asked.every(({ at }) => !isGone(at) && at !== onMirror);
    },
  };
  const mirror = { failover: {}, facts: { former: { legs: null } } };
  const init = { mirror, legs, otherTables: () => [] } as unknown as LocalResyncInit;
  const subject = {
    legs: devices.map(({ identity }) => identity),
    devices,
    doubt: null,
    recordsResync: true,
  };
  return LocalResync.of(log, init)?.plan(log, true, subject);
}

it.for([[0], [1], [0, 2]])(
  'a leg that is pulled as a table begins makes no other leg stale (%#)',
  async (pulled) => {
    expect(await plan(pulled)).toMatchObject({ recordsResync: false });
  },
);

it('the kernel still copies if another leg lies on a mirror', async () => {
  expect(await plan([0], 1)).toMatchObject({ recordsResync: true });
});
