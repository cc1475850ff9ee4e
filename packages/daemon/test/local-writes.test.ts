import { DiskLog } from '@dmlog/log';
import { expect, it, vi } from 'vitest';
import { LocalWrites, type LocalWritesInit } from '../src/hot-extents/local-writes.js';

it('keeps regions dirty if a hot write fails on a leg that is due to be dropped for its bad sectors', () => {
  const distrust = vi.fn();
  const recorded = { inTable: 2, devices: [{ deviceNumber: '8:0' }, { deviceNumber: '8:16' }] };
  const writes = new LocalWrites({
    log: Object.assign(Object.create(DiskLog.prototype), { distrust }),
    mirror: { recorded, failover: {}, failedLegs: ['8:16'] },
  } as unknown as LocalWritesInit);
  writes.legsFailed(['8:32']);
  expect(distrust).not.toHaveBeenCalled();
  writes.legsFailed(['8:16']);
  expect(distrust).toHaveBeenCalledOnce();
});
