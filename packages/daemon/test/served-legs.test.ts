import { CoreLog, DiskLog, Effects, imageBytes, parseConstructor } from '@dmlog/log';
import { type FrameView, RequestType } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { ServedLegs, type ServedLegsInit } from '../src/local-failover/served-legs.js';
import { leg } from './helpers/mirror-machine.js';

it.each([
  [1, 15],
  [2, 16],
])('with %i legs in the table, the kernel hears that %i of 16 regions are in sync', (inTable, count) => {
  const legs = new ServedLegs({
    log: new CoreLog(parseConstructor('16384 core 1024 nosync')),
    memory: { legs: { devices: [leg(0), leg(1)], inTable, boot: null } },
    failover: {},
  } as unknown as ServedLegsInit);
  const effects = new Effects();
  effects.value(16);
  legs.served({ type: RequestType.GET_SYNC_COUNT, seq: 1 } as FrameView, 0, effects);
  expect(effects.first).toBe(count);
});

it('knows whether the kernel itself has heard that all is in sync, or only dmsetup status', () => {
  const legsWith = (failover: object | null) =>
    new ServedLegs({
      log: new CoreLog(parseConstructor('16384 core 1024 nosync')),
      memory: null,
      failover,
    } as unknown as ServedLegsInit);
  const legs = legsWith({});
  const after = (...types: number[]): boolean => {
    for (const type of types) {
      const effects = new Effects();
      if (type === RequestType.GET_SYNC_COUNT) effects.value(16);
      legs.served({ type, seq: 1 } as FrameView, 0, effects);
    }
    return legs.mayKnowSync;
  };
  expect(after(RequestType.GET_SYNC_COUNT, RequestType.STATUS_INFO)).toBe(false);
  expect(after(RequestType.GET_SYNC_COUNT)).toBe(true);
  expect(after(RequestType.GET_SYNC_COUNT, RequestType.STATUS_INFO)).toBe(true);
  // Without failover no answer is counted.
  expect(legsWith(null).mayKnowSync).toBe(true);
});

it('drops the stale leg of a labelled rebuild that had stopped under the previous daemon', () => {
  const parameters = parseConstructor('64 disk /dev/log 8 labelled');
  const image = new Uint8Array(imageBytes(8, 512));
  const log = new DiskLog({ parameters, deviceNumber: '7:0', blockBytes: 512, image });
  log.distrust(0, 0);
  const memory = { legs: { devices: [leg(0), { ...leg(1), staleSince: 1 }], inTable: 2, boot: null } };
  const legs = new ServedLegs({
    log,
    memory,
    labelled: {},
    failedCopies: () => [],
  } as unknown as ServedLegsInit);
  expect([legs.isInSync, legs.failures.all]).toEqual([false, [leg(1).deviceNumber]]);
});
