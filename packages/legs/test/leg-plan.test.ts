import type { LegHealth } from '@dmlog/device-mapper';
import type { RecordedLeg, RecordedLegs } from '@dmlog/log';
import { describe, expect, it } from 'vitest';
import { legFailed, legSeen, NO_FLAPS, REMEMBERED_MS, RETURNS_MAX, STEADY_MS } from '../src/flap-backoff.js';
import { missingLegs, planLoss, type SeenLeg, withFirstAlone } from '../src/leg-loss.js';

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
      const plan = planLoss(seen(letters), record(...all), true, NOW);
      expect(plan).toMatchObject({
        kind: 'leave',
        legs: next.map((n) => all[n]),
        dead: dead.map((n) => all[n]),
      });
      const devices = plan.kind === 'leave' ? plan.record.devices : [];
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
    expect(planLoss(seen(letters), recorded, isInSync, NOW)).toEqual({ kind: 'none' });
  });

  it('leaves a leg whose reads fail while the kernel holds writes for it', () => {
    expect(planLoss(seen('AR'), record(leg(0), leg(1)), false, NOW)).toMatchObject({ kind: 'leave' });
  });

  it('never goes on with a leg that was not copied yet, and leaves one that dies while it is', () => {
    const copying = record(leg(0), leg(1, fresh));
    expect(planLoss(seen('DA'), copying, false, NOW)).toMatchObject({ kind: 'stuck', dead: [leg(0)] });
    expect(planLoss(seen('AS'), copying, false, NOW)).toMatchObject({
      kind: 'leave',
      legs: [leg(0)],
      record: { devices: [leg(0), leg(1, { staleSince: 1000, isNew: false })] },
    });
    // The third one is complete, and comes first.
    const three = record(leg(0), leg(1, fresh), leg(2));
    expect(planLoss(seen('DAA'), three, false, NOW)).toMatchObject({ legs: [leg(2), leg(1, fresh)] });
  });

  it('knows the legs that are to come back', () => {
    expect(missingLegs({ ...record(leg(0), leg(1)), inTable: 1 })).toEqual([leg(1)]);
    expect(missingLegs(record(leg(0), leg(1)))).toEqual([]);
  });
});

describe('a leg that comes back', () => {
  it('is taken at once the first time, later each time after that, and then not any more', () => {
    let state = NO_FLAPS;
    let now = 0;
    const waits: (number | null)[] = [];
    for (let failure = 0; failure < RETURNS_MAX; failure++) {
      state = legFailed(state, now);
      const away = legSeen(state, false, now);
      expect(away.verdict).toBe('wait');
      const since = now;
      let look = legSeen(away.next, true, now);
      for (; look.verdict === 'wait'; look = legSeen(look.next, true, now)) now += 1000;
      waits.push(look.verdict === 'take' ? now - since : null);
      state = look.next;
    }
    expect(waits).toEqual([0, STEADY_MS, 4 * STEADY_MS, null]);
    // A day without a failure: it is a leg like any other.
    expect(legSeen(legFailed(state, now + REMEMBERED_MS), true, now + REMEMBERED_MS).verdict).toBe('take');
  });

  it('has to be there without a break', () => {
    const twice = legFailed(legFailed(NO_FLAPS, 0), 1);
    const there = legSeen(twice, true, 10);
    const gone = legSeen(there.next, false, 20);
    expect(legSeen(gone.next, true, 10 + STEADY_MS).verdict).toBe('wait');
  });
});

it('without handle_errors only the first leg stays complete, unless it is the one that has failed', () => {
  const staleOf = (...legs: RecordedLeg[]) =>
    withFirstAlone(record(...legs), NOW).devices.map((one) => one.staleSince);
  const dead = { staleSince: 1000 };
  expect(staleOf(leg(0), leg(1, dead), leg(2))).toEqual([null, 1000, NOW]);
  expect(staleOf(leg(0, dead), leg(1), leg(2))).toEqual([1000, null, null]);
});
