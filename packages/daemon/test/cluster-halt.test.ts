import { join } from 'node:path';
import { emptyReport, keyOf, type MirrorLegs, type Report } from '@dmlog/legs/internal';
import pino from 'pino';
import { expect, it, vi } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { LegFollower, type LegHost } from '../src/cluster/legs/follower.js';
import type { NodeDevices } from '../src/cluster/legs/node-devices.js';
import { OwnTable, type SeenTable } from '../src/cluster/legs/own-table.js';
import { RuntimeRecord } from '../src/state/runtime-record.js';
import { lostWrites } from './helpers/mirror-machine.js';
import { sharedLeg } from './helpers/shared-leg.js';

/** Halts a node for which leg b reads and fails its flush. Another node has reported the legs `failed`. */
async function halt(
  names: string,
  failed: string[],
  then?: 'retest' | 'restart' | 'drop',
  peer?: Partial<Report>,
) {
  const legs: MirrorLegs = { used: [...names].map(sharedLeg), missing: [] };
  const logger = pino({ level: 'silent' });
  const replica = { mirror: 'live', controls: {}, parameters: {} };
  const host = { uuid: 'm', replica, foundSuspended: () => {} } as unknown as LegHost;
  const search = {
    find: async ({ name }: { name: string }) => name,
    flush: async ([leg]: { name: string }[]) =>
      leg?.name === 'b' ? Promise.reject(lostWrites()) : undefined,
  };
  const table = new OwnTable({ search } as unknown as NodeDevices, host, '7:0', logger);
  vi.spyOn(table, 'suspend').mockResolvedValue();
  const kept = new RuntimeRecord(join(scratchDirectory(), 'legs'), 'boot', logger);
  const peerReports = () => (peer === undefined ? [] : [{ ...emptyReport(), ...peer }]);
  const start = (): LegFollower => {
    const started = new LegFollower({ host, table, kept, peerReports, onChange: () => {}, logger });
    started.receiveLegs(legs);
    return started;
  };
  const follower = start();
  const directive = { ring: 1, legs, off: null, halt: { id: 'h', nodes: [] }, obstacle: null, missed: 0 };
  const task = follower.next(directive, legs, [{ ...emptyReport(keyOf(legs)), failed }]);
  await task?.({ device: { state: 'busy' } } as SeenTable);
  if (then === 'retest') await follower.reporter.probeNew([sharedLeg('b')], legs);
  if (then === 'drop') follower.receiveLegs({ used: [sharedLeg('a')], missing: [sharedLeg('b')] });
  const { report } = then === 'restart' ? start() : follower;
  return { halted: report.halted, failed: report.failed, lacksAll: report.mismatches };
}

it.each([
  ['before a return', 'ab', [], ['b']],
  ['together with the leg that is being dropped', 'abc', ['a'], ['a', 'b']],
])('a leg that fails the flush of a halt is reported %s', async (_, legs, before, failed) => {
  expect(await halt(legs, before)).toEqual({ halted: 'h', failed, lacksAll: ['b'] });
});

it('such a leg still needs a full copy if it is tested again before the other nodes have halted', async () => {
  expect(await halt('ab', [], 'retest')).toEqual({ halted: 'h', failed: ['b'], lacksAll: ['b'] });
});

it('the next daemon still asks for that copy', async () => {
  expect(await halt('ab', [], 'restart')).toEqual({ halted: null, failed: ['b'], lacksAll: ['b'] });
});

it('the drop has made all regions dirty, so the leg may come back', async () => {
  expect(await halt('ab', [], 'drop')).toEqual({ halted: 'h', failed: [], lacksAll: [] });
});

it('the last leg is not reported, or the writer could keep the dead one', async () => {
  expect(await halt('ab', ['a'])).toEqual({ halted: 'h', failed: [], lacksAll: [] });
});

it.each<[string, Partial<Report>, string[]]>([
  ['is not flushed while another node may write', { suspended: 'g', halted: 'g' }, []],
  ['is flushed once that node has suspended', { suspended: 'h' }, ['b']],
  ['is flushed once an older daemon has halted', { suspended: undefined, halted: 'h' }, ['b']],
])('in a halt a leg %s', async (_, peer, failed) => {
  expect(await halt('ab', [], undefined, peer)).toMatchObject({
    halted: failed.length > 0 ? 'h' : null,
    failed,
  });
});

const AB: MirrorLegs = { used: [...'ab'].map(sharedLeg), missing: [] };

it.each<[string, string[], Partial<Report>, Partial<Report>]>([
  ['takes it over', [], { failed: ['b'] }, { failed: ['b'], mismatches: [] }],
  [
    'asks for the same full copy',
    [],
    { failed: ['b'], mismatches: ['b'] },
    { failed: ['b'], mismatches: ['b'] },
  ],
  ['ignores it if no leg would be left', ['a'], { failed: ['b'] }, { failed: ['a'] }],
  ['ignores it if the legs have changed since', [], { failed: ['b'], key: 'b,a' }, { failed: [] }],
])('a daemon leaves after its report of a failed leg: another node %s', (_, own, left, report) => {
  const logger = pino({ level: 'silent' });
  const host = { uuid: 'm', replica: { parameters: {} } } as unknown as LegHost;
  const table = new OwnTable({} as NodeDevices, host, '7:0', logger);
  const follower = new LegFollower({ host, table, kept: null, onChange: () => {}, logger });
  follower.receiveLegs(AB);
  follower.reporter.recordFailed(own);
  follower.reporter.inherit({ ...emptyReport(keyOf(AB)), ...left });
  expect(follower.report).toMatchObject(report);
});

it('a table that clusterd must not change is reported before it begins, and so before a leg can fail', async () => {
  const logger = pino({ level: 'silent' });
  const host = { uuid: 'm', replica: { mirror: 'resuming', parameters: {} } } as unknown as LegHost;
  const table = new OwnTable({} as NodeDevices, host, '7:0', logger);
  const follower = new LegFollower({ host, table, kept: null, onChange: () => {}, logger });
  const directive = { ring: 1, legs: AB, off: null, halt: null, obstacle: null, missed: 0 };
  const legs = AB.used.map((leg) => ({ ...leg, isStandIn: false }));
  const seen = { legs, repeatsLeg: false, whyUnsupported: 'belongs to LVM' };
  await follower.next(directive, AB, [])?.(seen as unknown as SeenTable);
  expect([follower.admitted, follower.report.foreign]).toEqual([keyOf(AB), 'belongs to LVM']);
});
