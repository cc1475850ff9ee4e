import { RequestType as R } from '@dmlog/protocol';
import { describe, expect, it } from 'vitest';
import type { LegIdentity } from '../src/image-record.js';
import type { ImageSubject } from '../src/image-subject.js';
import { type FoundLeg, type ImageRecord, type RecordedLeg, readImageRecord } from '../src/index.js';
import { orderLegs } from '../src/leg-order.js';
import { TestHost } from './host.js';

/**
 * Which legs lack data stands in the image before anything is acknowledged without them, and decides which
 * leg may be copied from.
 */
const TEXT = '16384 disk /dev/log 1024';
const [A, B, C] = ['aa', 'bb', 'cc'].map((byte) => byte.repeat(16)) as [string, string, string];
const BOOT = '11'.repeat(8);
const NEXT_BOOT = '22'.repeat(8);

const device = (identity: LegIdentity, n: number): FoundLeg & { name: string; offsetSectors: number } => ({
  identity,
  deviceNumber: `8:${16 * n}`,
  sequence: n + 1,
  offsetSectors: 2 ** 33 + n,
  name: `sd${'abc'[n]}`,
});
const subject = (...legs: LegIdentity[]): ImageSubject => ({
  legs,
  devices: legs.map((identity, i) => device(identity, identity === null ? i : [A, B, C].indexOf(identity))),
  doubt: null,
  boot: BOOT,
  now: 1000,
});

function resume(of: ImageSubject, media?: Uint8Array): TestHost {
  const host = new TestHost(TEXT, { ...(media === undefined ? {} : { media }), keeps: true });
  host.subject = of;
  expect(host.later(R.RESUME).errno).toBe(0);
  host.log.checkInvariants();
  return host;
}

/** Regions that were handed out and copied. */
function copyAll(host: TestHost): number[] {
  const copied: number[] = [];
  for (let work = host.ask(R.GET_RESYNC_WORK); work.first === 1; work = host.ask(R.GET_RESYNC_WORK)) {
    host.ask(R.SET_REGION_SYNC, work.second, 1);
    host.ask(R.CLEAR_REGION, work.second);
    copied.push(work.second);
  }
  return copied;
}

function write(host: TestHost, region: number): void {
  host.ask(R.MARK_REGION, region);
  host.later(R.FLUSH);
  host.ask(R.CLEAR_REGION, region);
}

const staleOn = ({ media }: TestHost) =>
  readImageRecord(media)?.devices.flatMap(({ identity, staleSince }) =>
    staleSince === null ? [] : [identity],
  );

/** A mirror of these legs that were all copied, and then the last one died. */
function withoutLast(...legs: LegIdentity[]): TestHost {
  const host = resume(subject(...legs));
  copyAll(host);
  expect(staleOn(host)).toEqual([]);
  const known = host.disk.legs;
  if (known === null) throw new Error('no record');
  const last = legs.length - 1;
  const devices = known.devices.map((leg, i) => (i === last ? { ...leg, staleSince: 2000 } : leg));
  expect(host.recordLegs({ ...known, devices })).toBe(true);
  expect(host.disk.hasRecordedLegs).toBe(true);
  expect(staleOn(host)).toEqual([legs[last]]);
  host.later(R.POSTSUSPEND);
  return host;
}

describe('a mirror that goes on without a leg', () => {
  it('keeps what is written dirty, copies it alone when the leg is back, and then forgets that it was stale', () => {
    const alone = resume(subject(A), withoutLast(A, B).media);
    expect(readImageRecord(alone.media)).toMatchObject({ legs: [A, B], inTable: 1 });
    expect(alone.ask(R.GET_RESYNC_WORK)).toMatchObject({ first: 0 });
    write(alone, 3);
    write(alone, 7);
    expect(alone.restart()).toBeNull();
    write(alone, 9);
    expect(alone.log.summary()).toMatchObject({ dirtyCount: 3 });
    alone.later(R.POSTSUSPEND);

    const back = resume(subject(A, B), alone.media);
    expect(readImageRecord(back.media)?.devices).toMatchObject([device(A, 0), device(B, 1)]);
    expect(staleOn(back)).toEqual([B]);
    expect(copyAll(back)).toEqual([3, 7, 9]);
    expect(staleOn(back)).toEqual([]);
    expect(back.cleanOnMedia()).toHaveLength(16);
  });

  it('goes on mirroring to the legs that are left, and copies to the third what it missed', () => {
    const two = resume(subject(A, B), withoutLast(A, B, C).media);
    write(two, 5);
    expect(two.log.summary()).toMatchObject({ inSyncCount: 16, dirtyCount: 1 });
    two.later(R.POSTSUSPEND);
    const back = resume(subject(A, B, C), two.media);
    expect(copyAll(back)).toEqual([5]);
    expect(staleOn(back)).toEqual([]);
  });

  it('has two complete legs again after their resync, while the third is missing', () => {
    const before = resume(subject(A, B), withoutLast(A, B, C).media);
    write(before, 5);
    const two = resume({ ...subject(A, B), recordsResync: true }, before.media);
    expect(staleOn(two)).toEqual([B, C]);
    expect(copyAll(two)).toEqual([5]);
    expect(staleOn(two)).toEqual([C]);
    expect(two.cleanOnMedia()).not.toContain(5);
  });

  it('has nothing to copy where nothing was written meanwhile', () => {
    const alone = resume(subject(A), withoutLast(A, B).media);
    alone.later(R.POSTSUSPEND);
    const back = resume(subject(A, B), alone.media);
    expect(back.log.summary()).toMatchObject({ inSyncCount: 16 });
    expect(staleOn(back)).toEqual([]);
  });

  it('has a new disk in the place of the stale one copied whole', () => {
    const host = resume(subject(A, C), withoutLast(A, B).media);
    expect(staleOn(host)).toEqual([C]);
    expect(copyAll(host)).toHaveLength(16);
    expect(readImageRecord(host.media)).toMatchObject({ legs: [A, C], inTable: 2 });
    expect(staleOn(host)).toEqual([]);
  });

  it('says on the medium what it was told last, after a write that failed, too', () => {
    const host = resume(subject(A, B));
    copyAll(host);
    const known = host.disk.legs;
    if (known === null) throw new Error('no record');
    host.failWrites = 5;
    const devices = known.devices.map((leg) => ({ ...leg, staleSince: 2000 }));
    host.recordLegs({ ...known, devices });
    expect(host.disk.hasRecordedLegs).toBe(false);
    host.failWrites = 0;
    write(host, 1);
    expect(host.disk.hasRecordedLegs).toBe(true);
    expect(staleOn(host)).toEqual([A, B]);
  });
});

describe('the order of legs', () => {
  const leg = (identity: LegIdentity, n: number, more: Partial<RecordedLeg> = {}): RecordedLeg => ({
    ...device(identity, n),
    staleSince: null,
    isNew: false,
    ...more,
  });
  const record = (...devices: RecordedLeg[]): ImageRecord => ({
    targetSectors: 16_384,
    regionSizeSectors: 1024,
    regionCount: 16,
    madeByNosync: false,
    legs: devices.map(({ identity }) => identity),
    devices,
    inTable: devices.length,
    boot: BOOT,
  });
  const stale = { staleSince: 2000 };
  const whole = record(leg(A, 0), leg(B, 1));
  const known = record(leg(A, 0, stale), leg(B, 1));
  const nameless = record(leg(null, 0), leg(null, 1, stale));
  const begun = record(leg(null, 0), leg(null, 1, { ...stale, isNew: true }));

  it.each([
    ['no record', null, [device(B, 1), device(A, 0)], BOOT, [0, 1]],
    ['no stale leg', whole, [device(B, 1), device(A, 0)], BOOT, [0, 1]],
    ['a stale first leg', known, [device(A, 0), device(B, 1)], BOOT, [1, 0]],
    ['the same under other names after a boot', known, [device(A, 1), device(B, 0)], NEXT_BOOT, [1, 0]],
    ['a new disk first', known, [device(C, 2), device(A, 0), device(B, 1)], BOOT, [2, 0, 1]],
    ['the stale leg alone', known, [device(A, 0)], BOOT, null],
    ['the stale leg and a new disk', known, [device(C, 1), device(A, 0)], BOOT, null],
    ['nameless legs in the same boot', nameless, [device(null, 1), device(null, 0)], BOOT, [1, 0]],
    ['nameless legs after a boot', nameless, [device(null, 0), device(null, 1)], NEXT_BOOT, null],
    [
      'another disk under the number of a nameless leg',
      nameless,
      [{ ...device(null, 0), sequence: 9 }],
      BOOT,
      null,
    ],
    ['a first copy that broke off', begun, [device(null, 0), device(null, 1)], NEXT_BOOT, [0, 1]],
  ] as const)('with %s', (_, of, devices, boot, order) => {
    expect(orderLegs(of, devices, boot).order).toEqual(order);
  });

  it('names the leg that is missing', () => {
    expect(orderLegs(known, [device(A, 0)], BOOT)).toMatchObject({
      standings: ['stale'],
      missing: [{ name: 'sdb' }],
    });
  });
});

it('one of two legs without identity is not taken for the complete one after a copy was cut short', () => {
  const record = readImageRecord(resume(subject(null, null)).media);
  expect(orderLegs(record, [device(null, 0), device(null, 1)], NEXT_BOOT).order).toEqual([0, 1]);
  expect(orderLegs(record, [device(null, 0)], NEXT_BOOT).order).toBeNull();
});

describe('the record of legs', () => {
  it('is written after the write that is under way, though no FLUSH follows', () => {
    const host = resume(subject(A, B));
    copyAll(host);
    const known = readImageRecord(host.media) as ImageRecord;
    host.auto = false;
    host.ask(R.MARK_REGION, 3);
    host.later(R.FLUSH);
    host.recordLegs({
      ...known,
      devices: known.devices.map((leg, i) => ({ ...leg, staleSince: i || null })),
    });
    host.endWrite();
    host.endWrite();
    expect(staleOn(host)).toEqual([B]);
  });

  it('is that of the new table, though a daemon dies before RESUME has written it', () => {
    const host = new TestHost(TEXT, { media: withoutLast(A, B).media, keeps: true });
    host.subject = { ...subject(A, C), recordsResync: true };
    host.auto = false;
    host.later(R.RESUME);
    expect(host.write).not.toBeNull();
    host.auto = true;
    expect(host.restart()).toBeNull();
    expect(host.later(R.RESUME).errno).toBe(0);
    expect(staleOn(host)).toEqual([C]);
    expect(host.restart()).toBeNull();
    expect(host.log.state).toBe('live');
  });
});

it('nameless disks whose names change places during a resync are not guessed at', () => {
  const [sda, sdb] = [device(null, 0), device(null, 1)];
  const devices = [
    { ...sda, staleSince: null, isNew: false },
    { ...sdb, staleSince: 5, isNew: true },
  ];
  const record = { devices, inTable: 2, boot: BOOT };
  expect(orderLegs(record, [sda, sdb], NEXT_BOOT).order).toEqual([0, 1]);
  expect(orderLegs(record, [sdb, sda], NEXT_BOOT)).toMatchObject({
    order: null,
    standings: ['unknown', 'unknown'],
  });
});

it('a mirror with one leg has no work to wait for, so the kernel does not throttle its last region', () => {
  const hintOf = (of: ImageSubject) => resume(of).ask(R.IS_REMOTE_RECOVERING, 15).second;
  expect([hintOf(subject(A, B)), hintOf({ ...subject(A), hasStandIn: true })]).toEqual([15, 16]);
});

describe('an identity that two legs have', () => {
  const [complete, stale] = [device(A, 0), device(A, 1)];
  const devices = [
    { ...complete, staleSince: null, isNew: false },
    { ...stale, staleSince: 5, isNew: false },
  ];
  const record = { devices, inTable: 1, boot: BOOT };

  it('does not make the stale leg pass for the complete one', () => {
    expect(orderLegs(record, [stale], BOOT).order).toBeNull();
    expect(orderLegs(record, [stale, complete], BOOT).order).toEqual([1, 0]);
  });

  it('tells nothing after a boot', () => {
    expect(orderLegs(record, [complete, stale], NEXT_BOOT).standings).toEqual(['unknown', 'unknown']);
  });
});

describe('the survivors of a table', () => {
  const hasSurvivors = ({ media }: TestHost): boolean => readImageRecord(media)?.hasSurvivors === true;

  /** A mirror whose table has just been checked, after a leg may have lost writes. */
  function checked(): TestHost {
    const host = resume({ ...subject(A, B), tracksLegs: true });
    copyAll(host);
    host.disk.distrust(0, 0);
    host.disk.recordSurvivors(host.disk.legs as ImageRecord);
    return host;
  }

  it('are on record when POSTSUSPEND is answered, and stay there across a restart', () => {
    const host = checked();
    expect(host.later(R.POSTSUSPEND).errno).toBe(0);
    host.restart();
    expect(hasSurvivors(host)).toBe(true);
    expect(readImageRecord(host.media)?.tracksLegs).toBeUndefined();
  });

  it.each<[string, (host: TestHost) => TestHost]>([
    ['the next table', (host) => resume(subject(A, B), host.media)],
    [
      'the same table',
      (host) => {
        expect(host.later(R.RESUME).errno).toBe(0);
        return host;
      },
    ],
  ])('are off the record when %s is resumed', (_, next) => {
    const host = checked();
    host.later(R.POSTSUSPEND);
    expect(hasSurvivors(next(host))).toBe(false);
  });

  it('are off the record when a daemon finds the table live', () => {
    const host = checked();
    host.later(R.FLUSH);
    expect(hasSurvivors(host)).toBe(true);
    host.restart();
    expect(hasSurvivors(host)).toBe(false);
  });
});
