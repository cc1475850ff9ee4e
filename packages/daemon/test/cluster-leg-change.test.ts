import { type Directive, type LegChangeRequest, planChange, type Report } from '@dmlog/legs/internal';
import { expect, it } from 'vitest';
import { type ChangeCoordinator, changeSharedLegs } from '../src/cluster/legs/change-request.js';
import { leg } from './helpers/mirror-machine.js';
import { sharedLeg } from './helpers/shared-leg.js';

it.each([
  [
    'is refused if b cannot be read',
    'b',
    false,
    'leg b would be the source of the copy, and cannot be read',
    'ab',
  ],
  ['can be forced then', 'b', true, null, 'bc'],
  ['needs nothing of a', 'a', false, null, 'bc'],
])('replacing leg a of a cluster %s', async (_, dead, loseWrites, refusal, names) => {
  const legs = { used: [sharedLeg('a'), sharedLeg('b')], missing: [] };
  const directive: Directive = { ring: 1, legs, off: null, halt: null, obstacle: null, missed: 0 };
  const coordinator: ChangeCoordinator = {
    directive,
    reports: new Map(),
    devices: { search: { look: async () => ({ ...leg(0), ...sharedLeg('c'), isStandIn: false }) } },
    reaches: async ({ name }) => name !== dead,
    requestChange: (wish: LegChangeRequest | null) =>
      void Object.assign(legs, wish && planChange(legs, wish)),
  };
  expect(await changeSharedLegs(coordinator, { add: '8:32', remove: 'a', loseWrites })).toBe(refusal);
  expect(legs.used.map(({ name }) => name).join('')).toBe(names);
});

it('a disk with the identity of a missing leg is not added beside a clusterd that would believe it', async () => {
  const report = { key: 'a', failed: [], reaches: {}, halted: null, foreign: null, wish: null };
  const coordinator: ChangeCoordinator = {
    directive: null,
    reports: new Map<number, Report>([
      [1, { ...report, mismatches: ['b'] }],
      [2, report],
    ]),
    devices: { search: { look: async () => ({ ...leg(0), ...sharedLeg('b'), isStandIn: false }) } },
    reaches: async () => true,
    requestChange: () => expect.unreachable(),
  };
  expect(await changeSharedLegs(coordinator, { add: '8:16', isNew: true, loseWrites: false })).toMatch(
    /node 2 is older/,
  );
});

it('a leg that was just repaired is not refused for the search before that', async () => {
  const legs = { used: [sharedLeg('a')], missing: [{ ...sharedLeg('b'), staleSince: 1 }] };
  const report: Report = {
    key: 'a',
    failed: [],
    reaches: { b: false },
    halted: null,
    foreign: null,
    wish: null,
  };
  const coordinator: ChangeCoordinator = {
    directive: { ring: 1, legs, off: null, halt: null, obstacle: null, missed: 0 },
    reports: new Map([[1, report]]),
    devices: { search: { look: async () => ({ ...leg(0), ...sharedLeg('b'), isStandIn: false }) } },
    reaches: async () => true,
    requestChange: (wish) => void setTimeout(() => Object.assign(legs, wish && planChange(legs, wish)), 50),
  };
  expect(await changeSharedLegs(coordinator, { add: '8:16', loseWrites: false })).toBeNull();
});
