import { CoreLog, Effects, parseConstructor } from '@dmlog/log';
import { type FrameView, RequestType } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { ServedLegs, type ServedLegsInit } from '../src/failover/served-legs.js';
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
