import type { LegHealth } from '@dmlog/device-mapper';
import type { RecordedLeg, RecordedLegs } from '@dmlog/log';
import { describe, expect, it } from 'vitest';
import { failedInTable, type SeenLeg } from '../src/failover/failures.js';
import { idsOf, type Leg, withLegsBack } from '../src/failover/legs.js';
import { hasSameDevices, legsWithout, recordOfDrop, withFirstAlone } from '../src/failover/one-machine.js';
import { legsOfRecord, missingLegs } from '../src/failover/record.js';

const NOW = 5000;
const leg = (n: number, more: Partial<RecordedLeg> = {}): RecordedLeg => ({
  identity: `${n}`.repeat(32),
  deviceNumber: `8:${16 * n}`,
  sequence: n,
  offsetSectors: 0,
  name: `sd${'abc'[n]}`,
  staleSince: null,
  isNew: false,
  ...more,
});
const record = (...devices: RecordedLeg[]): RecordedLegs => ({
  devices,
  inTable: devices.length,
  boot: '11'.repeat(8),
});
const seen = (letters: string): SeenLeg[] =>
  [...letters].map((health, n) => ({
    deviceNumber: `8:${16 * n}`,
    health: health as LegHealth,
  }));
const fresh = { staleSince: 1000, isNew: true };

/** The entries that these legs have in the record. */
const entriesOf = (recorded: RecordedLegs, legs: readonly Leg[]) =>
  legs.map((one) => recorded.devices.find(({ deviceNumber }) => deviceNumber === one.deviceNumber));

/** The legs of the next table, and the record before it. Null: the table stays. */
function dropOf(letters: string, recorded: RecordedLegs, isInSync: boolean) {
  const failed = hasSameDevices(recorded, seen(letters)) ? failedInTable(seen(letters), isInSync) : [];
  const next = legsWithout(recorded, failed, NOW);
  return (
    next && {
      legs: entriesOf(recorded, next.used),
      dead: entriesOf(recorded, next.missing),
      record: recordOfDrop(recorded, failed, NOW),
    }
  );
}

describe('when a leg may have failed', () => {
  it.each([
    ['the first of two', 'DA', [1], [0]],
    ['the second of two', 'AD', [0], [1]],
    ['the second of three', 'ADA', [0, 2], [1]],
    ['two of three', 'DAF', [1], [0, 2]],
    ['a leg that could not be copied to', 'AS', [0], [1]],
  ])(
    '%s: the mirror goes on with the others, and the record names the dead one',
    (_, letters, next, dead) => {
      const all = [...letters].map((_letter, n) => leg(n));
      const plan = dropOf(letters, record(...all), true);
      expect(plan).toMatchObject({
        legs: next.map((n) => all[n]),
        dead: dead.map((n) => all[n]),
      });
      const devices = plan?.record?.devices ?? [];
      expect(devices.map(({ staleSince }) => staleSince)).toEqual(
        all.map((_leg, n) => (dead.includes(n) ? NOW : null)),
      );
    },
  );

  it.each([
    ['all legs work', 'AA', record(leg(0), leg(1)), true],
    ['reads of one fail, and writes reach it', 'AR', record(leg(0), leg(1)), true],
    ['the record is of other legs', 'DA', record(leg(0), leg(2)), true],
  ])('does nothing where %s', (_, letters, recorded, isInSync) => {
    expect(dropOf(letters, recorded, isInSync)).toBeNull();
  });

  it('leaves a leg whose reads fail while the kernel holds writes for it', () => {
    expect(dropOf('AR', record(leg(0), leg(1)), false)).toMatchObject({ legs: [leg(0)] });
  });

  it('never goes on with a leg that was not copied yet, and leaves one that dies while it is', () => {
    const copying = record(leg(0), leg(1, fresh));
    expect([failedInTable(seen('DA'), false), dropOf('DA', copying, false)]).toEqual([['8:0'], null]);
    expect(dropOf('AS', copying, false)).toMatchObject({
      legs: [leg(0)],
      record: { devices: [leg(0), leg(1, { staleSince: 1000, isNew: false })] },
    });
    // The third one is complete, and comes first.
    const three = record(leg(0), leg(1, fresh), leg(2));
    expect(dropOf('DAA', three, false)).toMatchObject({ legs: [leg(2), leg(1, fresh)] });
  });

  it('knows the legs that are to come back', () => {
    expect(missingLegs({ ...record(leg(0), leg(1)), inTable: 1 })).toEqual([leg(1)]);
    expect(missingLegs(record(leg(0), leg(1)))).toEqual([]);
  });
});

it('without handle_errors only the first leg stays complete, unless it is the one that has failed', () => {
  const staleOf = (...legs: RecordedLeg[]) =>
    withFirstAlone(record(...legs), NOW).devices.map((one) => one.staleSince);
  const dead = { staleSince: 1000 };
  expect(staleOf(leg(0), leg(1, dead), leg(2))).toEqual([null, 1000, NOW]);
  expect(staleOf(leg(0, dead), leg(1), leg(2))).toEqual([1000, null, null]);
});

it('a table that takes a leg back begins with a complete leg', () => {
  const recorded = { ...record(leg(0, { staleSince: 1 }), leg(1), leg(2, { staleSince: 1 })), inTable: 2 };
  const legs = legsOfRecord(recorded);
  const [a, b, c] = recorded.devices;
  expect(entriesOf(recorded, withLegsBack(legs, legs.missing).used)).toEqual([b, a, c]);
});

it.each([
  ['no identity', { identity: null }],
  ['one identity', { identity: '7'.repeat(32) }],
])('legs with %s are told apart, and keep their names in the next table', (_, more) => {
  const [a, b] = [leg(0, more), leg(1, more)];
  expect(dropOf('DA', record(a, b), true)).toMatchObject({ legs: [b], dead: [a] });
  const namesIn = (recorded: RecordedLegs) => idsOf(legsOfRecord(recorded).used);
  expect(namesIn(record(b, a))).toEqual(namesIn(record(a, b)).reverse());
});
