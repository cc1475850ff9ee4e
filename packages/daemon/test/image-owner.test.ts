import type { LogRegistry, LogState } from '@dmlog/log';
import { expect, it } from 'vitest';
import { ImageVerdict, settleImage } from '../src/requests/image-owner.js';
import type { Served } from '../src/requests/served.js';

const tableOf = (state: LogState): Served =>
  ({ log: { state }, imageKeeper: {}, device: '7:0', parameters: { clustered: false } }) as Served;

it.each([
  ['resuming', true, 'OTHER_TABLE'],
  ['constructed', false, 'OTHER_TABLE'],
  ['constructed', true, 'OURS'],
] as const)('a suspended table is resumed beside a %s one, in use: %s', (state, isUsed, verdict) => {
  const resumed = tableOf('suspended');
  const logs = [resumed, tableOf(state)] as unknown as LogRegistry<Served>;
  expect(settleImage(logs, resumed, isUsed)).toBe(ImageVerdict[verdict]);
});

it.each([
  [false, false, 'OURS'],
  [true, false, 'OTHER_TABLE'],
  [true, true, 'LATER'],
] as const)(
  'a first RESUME while another log reads the image, of a reconnect: %s, in use: %s',
  (hasReconnected, isUsed, verdict) => {
    const resumed = { ...tableOf('constructed'), hasReconnected } as Served;
    const logs = [resumed, tableOf('resuming')] as unknown as LogRegistry<Served>;
    expect(settleImage(logs, resumed, isUsed)).toBe(ImageVerdict[verdict]);
  },
);
