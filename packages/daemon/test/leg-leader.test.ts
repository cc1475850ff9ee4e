import type { Replica, ReplicatedState } from '@dmlog/cluster';
import { Presence } from '@dmlog/cluster/internal';
import { isCopying, keyOf, type Leg, type MirrorLegs, recordedOf, sharedLeg } from '@dmlog/legs/internal';
import type { RecordedLegs } from '@dmlog/log';
import { LEG_IDENTITY_BYTES } from '@dmlog/log/internal';
import pino from 'pino';
import { expect, it } from 'vitest';
import { LegLeader } from '../src/cluster/legs/leader.js';
import { LegMachine } from '../src/failover/leg-machine.js';

const logger = pino({ level: 'silent' });

const legOf = (n: number, staleSince: number | null): Leg =>
  sharedLeg({
    identity: String(n).repeat(2 * LEG_IDENTITY_BYTES),
    name: `disk${n}`,
    offsetSectors: 0,
    staleSince,
    isNew: false,
  });

/** The writer of a log whose device has a record of `legs`. A write of the record ends only when told to. */
function writerOf(legs: MirrorLegs, labelled?: true) {
  let wanted = recordedOf(legs);
  const buffer = { hasRecord: true };
  const record = {
    legs: wanted,
    isToChange: false,
    untouched: null,
    change(next: RecordedLegs): void {
      wanted = next;
      record.isToChange = true;
    },
  };
  const image = { buffer, record, deviceStatus: 'A', outage: { isOutdated: false } };
  const replica = { member: null, parameters: { regionCount: 8, labelled }, image };
  const leader = new LegLeader({
    machine: new LegMachine({ uuid: 'm', logger }),
    replica: replica as unknown as Replica,
    graceMs: 0,
  });
  const state = { nodes: new Map(), position: 0 } as unknown as ReplicatedState;
  const ownReport = { key: '', failed: [], reaches: {}, halted: null, foreign: null, wish: null };
  const quiet = {
    reports: new Map(),
    ownReport,
    absentReports: [],
    unfenced: [],
    agreed: null,
    hadLegs: false,
  };
  const directedLegs = (isFirstAhead = false): MirrorLegs | null | undefined =>
    leader.decide({ ...quiet, state, isFirstAhead, nowMs: 0, seconds: 100 })?.legs;
  return {
    leader,
    beginWrite(): void {
      Object.assign(record, { legs: wanted, isToChange: false });
      buffer.hasRecord = false;
    },
    endWrite(): void {
      buffer.hasRecord = true;
    },
    failWrite(): void {
      image.deviceStatus = 'D';
    },
    directedLegs,
    /** The obstacle of the directive while the daemon of node 2 is down, and has reported these legs last. */
    obstacleAfter(failed: string[]): string | undefined {
      const nodes = new Map([[2, { nodeId: 2, presence: Presence.ABSENT, marks: { count: 0 } }]]);
      const absent = {
        state: { ...state, nodes } as unknown as ReplicatedState,
        absentReports: [{ ...ownReport, failed }],
      };
      return leader.decide({ ...quiet, ...absent, isFirstAhead: false, nowMs: 0, seconds: 100 })?.obstacle
        ?.why;
    },
    /** Whether the directive calls a leg stale. The nodes may then write the first leg alone. */
    directsStale: (isFirstAhead = false): boolean => isCopying(directedLegs(isFirstAhead) as MirrorLegs),
  };
}

it('the nodes hear that a copy has ended before the record can say so', () => {
  const legs = { used: [legOf(1, null), legOf(2, 50)], missing: [] };
  const writer = writerOf(legs);
  expect(writer.directsStale()).toBe(true);
  writer.leader.copied(keyOf(legs));
  expect(writer.directsStale()).toBe(false);
  writer.beginWrite();
  expect(writer.directsStale()).toBe(false);
  writer.endWrite();
  expect(writer.directsStale()).toBe(false);
});

it('the nodes hear that a leg is stale only after the record says so', () => {
  const writer = writerOf({ used: [legOf(1, null), legOf(2, null)], missing: [] });
  expect(writer.directsStale(true)).toBe(false);
  writer.beginWrite();
  expect(writer.directsStale(true)).toBe(false);
  writer.endWrite();
  expect(writer.directsStale(true)).toBe(true);
});

it("a labelled mirror keeps its legs if the founder's first write fails", () => {
  const legs = { used: [legOf(1, null)], missing: [legOf(2, 50)] };
  const writer = writerOf(legs, true);
  writer.beginWrite();
  expect(writer.directedLegs()).toBeUndefined();
  writer.failWrite();
  expect(writer.directedLegs()).toEqual(legs);
});

it('joining nodes hear that a drop waits for the dead daemon that has reported the failure', () => {
  const writer = writerOf({ used: [legOf(1, null), legOf(2, null)], missing: [] });
  expect(writer.obstacleAfter([])).toBeUndefined();
  expect(writer.obstacleAfter([legOf(1, null).id])).toBe('clusterd of node 2 does not take part');
});
