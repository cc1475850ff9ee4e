import { Replica } from '@dmlog/cluster';
import { parseConstructor } from '@dmlog/log';
import { LEG_IDENTITY_BYTES } from '@dmlog/log/internal';
import { expect, it } from 'vitest';
import type { Logger } from '../src/base/logging.js';
import type { LegHost } from '../src/cluster/legs/follower.js';
import { LegCoordinator } from '../src/cluster/legs/leg-coordinator.js';
import type { NodeDevices } from '../src/cluster/legs/node-devices.js';

it('a leg that fails before the table was read is reported by its identity', () => {
  const replica = new Replica({
    parameters: parseConstructor('64 clustered-disk 7:0 8 labelled', { clustered: true }),
    bootId: '1'.repeat(32),
    lazyClear: { milliseconds: 0, regionsMax: 8 },
    blockBytes: 4096,
    deviceNumber: '7:0',
  });
  const coordinator = new LegCoordinator({
    host: { uuid: 'test', replica, wake: () => {} } as LegHost,
    logDevice: '7:0',
    devices: {} as NodeDevices,
    kept: null,
    graceMs: 0,
    unfenced: () => [],
    isReloading: () => false,
    logger: {} as Logger,
  });
  expect(coordinator.mayHaveFailedLeg).toBe(false);
  coordinator.failLeg('8:1', 'a'.repeat(2 * LEG_IDENTITY_BYTES));
  expect(coordinator.mayHaveFailedLeg).toBe(true);
});
