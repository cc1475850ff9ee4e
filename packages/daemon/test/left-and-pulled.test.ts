import { rmSync } from 'node:fs';
import { currentBoot, subjectOf, surveyLegs } from '@dmlog/block-device/internal';
import { withLogOn } from '@dmlog/device-mapper/internal';
import { planStart } from '@dmlog/legs/internal';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { SysfsTree } from '../../block-device/test/helpers/sysfs-tree.js';
import { legsOf } from '../src/devices/leg-flusher.js';
import { AbandonedTable, clearFailoverTable } from '../src/local-failover/abandoned-table.js';
import { leg, Machine, mirror } from './helpers/mirror-machine.js';

afterEach(() => void vi.useRealTimers());

describe('a disk that was pulled from a table', () => {
  function withoutSdb(): SysfsTree {
    const tree = new SysfsTree();
    tree.add('dm-0', '254:0');
    for (const [name, number] of Object.entries({ log: '254:3', sda: '4008:0', sdb: '4008:16' })) {
      tree.add(name, number);
      tree.stack('dm-0', name);
    }
    rmSync(tree.directory('sdb'), { recursive: true });
    return tree;
  }

  it('keeps a flush of the legs from counting', async () => {
    await expect(legsOf('254:3', withoutSdb())).rejects.toMatchObject({ code: 'ERR_LEGS_UNKNOWN' });
  });

  it.each([
    ['is taken for the recorded leg that is absent', '2 4008:0 0 4008:16 0', ['sda', 'sdb']],
    ['is not taken for a stale leg where it is the first', '2 4008:16 0 4008:0 0', ['', 'sda']],
  ])('%s', async (_, legs, names) => {
    const before = {
      devices: [leg(0, { identity: null }), leg(1, { staleSince: 1 })],
      inTable: 1,
      boot: null,
    };
    const found = (await surveyLegs([mirror(legs)], 'LVM-m', withoutSdb())) ?? [];
    expect(subjectOf(found, before).devices.map(({ name }) => name)).toEqual(names);
  });

  it('is not taken for the complete leg where it is the first, if that leg was another device of the table', () => {
    const devices = [leg(0), leg(1, { staleSince: 1 })];
    const found = ['4008:16', '4008:0'].map((deviceNumber) => ({
      identity: null,
      deviceNumber,
      offsetSectors: 0,
      name: '',
      isPulled: true,
    }));
    const namesIn = (boot: string | null) =>
      subjectOf(found, { devices, inTable: 1, boot }).devices.map(({ name }) => name);
    expect(namesIn(currentBoot())).toEqual(['', 'sda']);
    expect(namesIn(null)).toEqual(['sda', 'sdb']);
  });
});

describe('after a daemon has ended in the middle of an exchange', () => {
  const otherLegs = mirror('2 4008:0 0 4008:32 0');
  const longer = otherLegs.replace('16384', '32768');

  it.each([
    ['a table with other legs is cleared', otherLegs, false, ['clear m']],
    ['a table without the log device is cleared', withLogOn(otherLegs, null), false, ['clear m']],
    ['a longer table stays', longer, false, []],
    ['a longer table is cleared if writes wait', longer, true, ['clear m']],
  ])('%s', async (_, waiting, isUrgent, did) => {
    vi.useFakeTimers({ toFake: ['performance'] });
    const machine = new Machine();
    machine.waiting = waiting;
    const { run } = machine;
    const left = new AbandonedTable();
    await left.deviceOf(run, 'LVM-m', isUrgent);
    expect(machine.did).toEqual([]);
    vi.advanceTimersByTime(5000);
    await left.deviceOf(run, 'LVM-m', isUrgent);
    expect(machine.did).toEqual(did);
  });

  it.each([
    ['clears a table without a failed leg', otherLegs, 'AD', ['clear m']],
    ['clears a table without the log device', withLogOn(otherLegs, null), 'AA', ['clear m']],
    ['leaves a table with other legs, if none has failed', otherLegs, 'AA', []],
    ['leaves a longer table', longer, 'AD', []],
  ])('a reload %s', async (_, waiting, letters, did) => {
    const machine = Object.assign(new Machine(), { waiting, letters });
    expect(await clearFailoverTable(machine.run, 'LVM-m')).toBe(did.length > 0);
    expect(machine.did).toEqual(did);
  });

  it('a live table whose first leg has died is taken over, and a new one is refused', () => {
    const subject = subjectOf(
      [0, 1].map((n) => ({ ...leg(n), deviceNumber: `4008:${16 * n}` })),
      null,
    );
    const before = { devices: [leg(0, { staleSince: 1 }), leg(1)], inTable: 2, boot: subject.boot };
    expect(planStart(before, { ...subject, recordsResync: false }, false)).toEqual({
      kind: 'begin',
      legs: before,
    });
    expect(planStart(before, { ...subject, recordsResync: true }, false).kind).toBe('refuse');
  });
});
