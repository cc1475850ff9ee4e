import { RegionBitmap } from '@dmlog/bitmap';
import {
  BY_KERNEL,
  countsCopies,
  decodeResync,
  encodeResync,
  FROM_FIRST_LEG,
  planResync,
  planUnfinishedDrop,
  ResyncMode,
  withoutCopier,
} from '@dmlog/legs/internal';
import type { ImageRecord, RecordedLeg } from '@dmlog/log';
import type { ImageSubject } from '@dmlog/log/internal';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { CopiesToStaleLegs } from '../src/resync/copies-to-stale-legs.js';
import { BUFFER_BYTES_MAX, CopyLimits, CopySlots, Pace } from '../src/resync/copy-limits.js';
import { OnDemandRebuild } from '../src/resync/on-demand-rebuild.js';
import { RunningCopies } from '../src/resync/running-copies.js';
import { copy, Leg, PAGE, PAGES } from './helpers/paged-legs.js';

describe('a copy', () => {
  it('gives all legs what the first source has, up to the last sector of the range', async () => {
    const [a, b, c] = [new Leg('a', 1), new Leg('b', 2), new Leg('c', 3)];
    expect(await copy([a, b], [c], {}, 6 * PAGE + 512)).toEqual({ failure: null, rewritten: [] });
    expect([b.pages, c.pages, c.data[6 * PAGE + 512]]).toEqual(['11111112', '11111113', 3]);
  });

  it('takes what the first source cannot read from the second, and rewrites it', async () => {
    const [a, b, c] = [new Leg('a', 1, 5), new Leg('b', 2), new Leg('c', 3)];
    expect(await copy([a, b], [c])).toEqual({ failure: null, rewritten: ['a from b at 4+4'] });
    expect([a.pages, b.pages, c.pages, a.bad.size]).toEqual(['11112222', '11112222', '11112222', 0]);
  });

  it('finds every page where each source lacks another', async () => {
    const [a, b, c] = [new Leg('a', 1, 2), new Leg('b', 1, 3), new Leg('c', 3)];
    expect(await copy([a, b], [c])).toEqual({ failure: null, rewritten: ['a from b at 2+1'] });
    expect([c.pages, a.bad.size, b.bad.size]).toEqual(['11111111', 0, 0]);
  });

  it('names the page that no source has, and never reads a leg that is no source', async () => {
    const [a, c] = [new Leg('a', 1, 2), new Leg('c', 3)];
    const { failure } = await copy([a], [c]);
    expect(failure).toMatchObject({ kind: 'read', range: { from: 2 * PAGE, length: PAGE } });
    expect([c.pages, [...a.bad]]).toEqual(['11333333', [2]]);
  });

  it('names the legs that fail a write, and calls nothing rewritten then', async () => {
    const [a, b, c] = [new Leg('a', 1, 0), new Leg('b', 2), new Leg('c', 3)];
    a.failsWrites = true;
    expect(await copy([a, b], [c])).toMatchObject({ failure: { kind: 'write', legs: [a] }, rewritten: [] });
  });

  it('writes nothing once it is aborted', async () => {
    const c = new Leg('c', 3);
    const { failure } = await copy([new Leg('a', 1)], [c], { isAborted: () => true });
    expect([failure, c.pages]).toEqual([{ kind: 'aborted' }, '33333333']);
  });
});

describe('the plan of a resync', () => {
  const found = (name: string) => ({
    identity: name.repeat(32),
    deviceNumber: null,
    sequence: null,
    offsetSectors: 0,
    name,
  });
  const subjectOf = (names: string): ImageSubject => {
    const devices = [...names].map(found);
    return { devices, legs: devices.map(({ identity }) => identity), doubt: null };
  };
  const recordOf = (names: string, stale = ''): ImageRecord => ({
    devices: [...names].map((name) => ({
      ...found(name),
      staleSince: stale.includes(name) ? 1 : null,
      isNew: false,
    })),
    legs: subjectOf(names).legs,
    inTable: names.length,
    boot: null,
    targetSectors: 64,
    regionSizeSectors: 8,
    regionCount: 8,
    madeByNosync: false,
    tracksLegs: true,
  });

  it('goes on from the complete legs if the first leg of the table in use is being dropped', () => {
    const subject = { ...subjectOf('abc'), boot: null };
    const unread = { ...subject, devices: [{ ...found('a'), identity: null }, found('b'), found('c')] };
    for (const table of [subject, unread])
      expect(planUnfinishedDrop(recordOf('abc', 'ac'), table)).toMatchObject({
        sources: [1],
        legs: subject.legs,
        devices: subject.devices,
      });
    const state = { mode: ResyncMode.ON_DEMAND, legs: [1] };
    expect(withoutCopier(state, [0])).toEqual(state);
    for (const record of [
      recordOf('abc', 'c'),
      recordOf('ab', 'a'),
      recordOf('abd', 'a'),
      { ...recordOf('abc', 'a'), tracksLegs: false },
      { ...recordOf('abc', 'a'), boot: 'another' },
    ])
      expect(planUnfinishedDrop(record, subject)).toBeNull();
  });

  it('never lets the kernel write a stale first leg alone', async () => {
    const end = (isFirstSource: boolean) =>
      new OnDemandRebuild({ recordFirstAlone: async () => false }).decide(
        false,
        isFirstSource ? [0] : [1],
        [0],
      );
    expect([(await end(true))?.mode, (await end(false))?.mode]).toEqual([
      ResyncMode.KERNEL,
      ResyncMode.HALTED,
    ]);
  });

  it('keeps all legs complete, in any order, if the record calls them so', () => {
    expect(planResync(recordOf('ab'), subjectOf('ba'), true)).toEqual({
      mode: ResyncMode.RESYNC,
      legs: [0, 1],
    });
  });

  it('rebuilds a stale or new leg from all complete ones', () => {
    const rebuild = { mode: ResyncMode.REBUILD, legs: [0, 2] };
    expect(planResync(recordOf('abc', 'b'), subjectOf('abc'), true)).toEqual(rebuild);
    expect(planResync(recordOf('ac'), subjectOf('abc'), false)).toEqual(rebuild);
  });

  it('believes only the first leg after a daemon that did not track the legs', () => {
    expect(planResync({ ...recordOf('ab'), tracksLegs: undefined }, subjectOf('ab'), true)).toBe(
      FROM_FIRST_LEG,
    );
    expect(planResync(null, subjectOf('ab'), true)).toBe(FROM_FIRST_LEG);
  });

  it('believes only the first leg if the operator overrules the log, and adds no leg', () => {
    expect(planResync(recordOf('ab'), subjectOf('ab'), false)).toBe(FROM_FIRST_LEG);
    expect(planResync(recordOf('abc'), subjectOf('ab'), false)).toBe(FROM_FIRST_LEG);
  });

  it('keeps the legs complete that stay when another is replaced', () => {
    expect(planResync(recordOf('abc'), subjectOf('abd'), false)).toEqual({
      mode: ResyncMode.REBUILD,
      legs: [0, 1],
    });
  });

  it('does so if the new leg cannot be read, and was taken for the old one', () => {
    const devices = [...'abc'].map((name) => ({ ...found(name), deviceNumber: name }));
    const sourcesWith = (unread: string, isTrusted = false) =>
      planResync(recordOf('abc'), { ...subjectOf('abc'), devices, unproven: [unread] }, isTrusted).legs;
    expect([sourcesWith('c'), sourcesWith('c', true), sourcesWith('a')]).toEqual([[0, 1], [0, 1], [0]]);
  });

  it('does so for disks without an identity too', () => {
    const legsOf = (numbers: number[]): RecordedLeg[] =>
      numbers.map((minor) => ({
        ...found('x'),
        identity: null,
        deviceNumber: `8:${minor}`,
        staleSince: null,
        isNew: false,
      }));
    const legs = [null, null, null];
    const record = { ...recordOf('abc'), devices: legsOf([0, 1, 2]), legs, boot: '01' };
    const plan = (numbers: number[]) =>
      planResync(record, { devices: legsOf(numbers), legs, boot: '01', doubt: null }, false).legs;
    expect([plan([0, 1, 3]), plan([0, 1, 2])]).toEqual([[0, 1], [0]]);
  });

  it.each([null, 'f'.repeat(32)])(
    'knows disks with the identity %s by their numbers, in one boot',
    (identity) => {
      const [a, b, c] = ['8:0', '8:16', '8:32'].map((deviceNumber) => ({
        ...found('x'),
        identity,
        deviceNumber,
        staleSince: null,
        isNew: false,
      })) as [RecordedLeg, RecordedLeg, RecordedLeg];
      const legs = [identity, identity];
      const record = { ...recordOf('ab'), devices: [a, b], legs, boot: '01' };
      const plan = (second: RecordedLeg, boot: string) =>
        planResync(record, { devices: [a, second], legs, boot, doubt: null }, true).legs;
      expect([plan(b, '01'), plan(c, '01'), plan(b, '02')]).toEqual([[0, 1], [0], [0]]);
    },
  );

  it('does not take a leg for complete that begins elsewhere on its disk', () => {
    const subject = { ...subjectOf('ab'), devices: [found('a'), { ...found('b'), offsetSectors: 8 }] };
    expect(planResync(recordOf('ab'), subject, true)).toEqual(FROM_FIRST_LEG);
  });

  it('gives the kernel a rebuild that fails, and never a resync', () => {
    expect(withoutCopier(FROM_FIRST_LEG)).toEqual(BY_KERNEL);
    expect(withoutCopier({ mode: ResyncMode.RESYNC, legs: [0, 1] }).mode).toBe(ResyncMode.HALTED);
  });

  it('keeps a rebuild from several legs that fails, also for the next daemon', () => {
    const state = withoutCopier({ mode: ResyncMode.REBUILD, legs: [0, 1] }, [0]);
    expect(decodeResync(encodeResync(withoutCopier(state)))).toEqual({
      mode: ResyncMode.ON_DEMAND,
      legs: [0, 1],
    });
  });

  it('remembers every leg that has failed a copy', () => {
    const state = withoutCopier(withoutCopier({ mode: ResyncMode.RESYNC, legs: [0, 1, 2] }, [2]), [1, 2]);
    expect(decodeResync(encodeResync(state))).toEqual({ mode: ResyncMode.HALTED, legs: [1, 2] });
  });

  it('is kept in 16 bits, and zero means the kernel', () => {
    const state = { mode: ResyncMode.RESYNC, legs: [0, 3, 8] };
    expect(encodeResync(state)).toBe(0b100_0010_0110);
    expect(decodeResync(encodeResync(state))).toEqual(state);
    expect(decodeResync(0)).toEqual(BY_KERNEL);
  });
});

it('after a lost state a copy counts only if the daemon cannot have answered "not in sync"', () => {
  for (const state of [FROM_FIRST_LEG, BY_KERNEL])
    expect([countsCopies(state, false), countsCopies(state, true)]).toEqual([true, false]);
  for (const mode of [ResyncMode.REBUILD, ResyncMode.RESYNC])
    expect(countsCopies({ mode, legs: [0, 1] }, true)).toBe(true);
});

describe('the copies of a held table', () => {
  it('give a written region to each stale leg that works, and change no complete one', async () => {
    const legs = [new Leg('dead', 1), new Leg('bad', 2, 1), new Leg('good', 3), new Leg('target', 4)];
    (legs[0] as Leg).failsWrites = true;
    const table = legs.map(({ place }) => ({ ...place, identity: place.name, sequence: null }));
    const devices = table.map((leg, i) => ({ ...leg, staleSince: i % 3 === 0 ? 1 : null, isNew: false }));
    const unwritten = new RegionBitmap(PAGES);
    unwritten.set(2);
    const copies = new CopiesToStaleLegs({
      parameters: { regionSizeSectors: 8, targetSectors: 8 * PAGES },
      legs: {
        survey: async () => table,
        readRecord: async () => ({ devices }) as unknown as ImageRecord,
        unwritten: () => unwritten,
      },
      openLegs: async (places) => legs.filter(({ place }) => place.name === places[0]?.name),
    });
    const copied = Promise.all([0, 1, 2].map((region) => copies.copy(region)));
    expect(copies.isBusy).toBe(true);
    expect((await copied).map((current) => current.map(Number).join(''))).toEqual(['0111', '0111', '1111']);
    expect(copies.isBusy).toBe(false);
    expect(legs.map(({ pages }) => pages)).toEqual(['11111111', '22222222', '33333333', '23444444']);
  });

  it("write to a bare mirror's stale leg only what differs or cannot be read", async () => {
    const legs = [new Leg('good', 1), new Leg('equal', 1), new Leg('old', 2), new Leg('bad', 3, 1)];
    (legs[1] as Leg).failsWrites = true;
    const table = legs.map(({ place }) => ({ ...place, identity: place.name, sequence: null }));
    const devices = table.map((leg, i) => ({ ...leg, staleSince: i === 0 ? null : 1, isNew: false }));
    const copies = new CopiesToStaleLegs({
      parameters: { regionSizeSectors: 8, targetSectors: 8 * PAGES },
      legs: { survey: async () => table, readRecord: async () => ({ devices }) as unknown as ImageRecord },
      openLegs: async (places) => legs.filter(({ place }) => place.name === places[0]?.name),
    });
    expect(await copies.copy(1)).toEqual([true, true, true, true]);
    expect(legs.map(({ pages }) => pages)).toEqual(['11111111', '11111111', '21222222', '31333333']);
  });
});

describe('the limits of copies', () => {
  it('let as many bytes pass as the rate says, and no more after a rest', () => {
    const pace = new Pace();
    let bytes = 0;
    for (let nowMs = 60_000; nowMs < 70_000; nowMs += Math.max(1, pace.waitMs(nowMs, 1000)))
      if (pace.waitMs(nowMs, 1000) === 0) {
        pace.began(250);
        bytes += 250;
      }
    expect(bytes).toBe(10_000);
  });

  it('follow a new rate within a second', () => {
    const pace = new Pace();
    pace.began(2 ** 20);
    expect([pace.waitMs(0, 1), pace.waitMs(1000, 0)]).toEqual([1000, 0]);
  });

  it("rest as the kernel's throttle says", () => {
    const pace = new Pace();
    pace.ended(0, 10, 25);
    expect([pace.waitMs(10, 0), pace.waitMs(40, 0)]).toEqual([30, 0]);
  });

  it('leave the disks to reads and writes that wait for copies', () => {
    const pace = new Pace();
    pace.endedUrgent(0, 8);
    pace.ended(0, 9, 100);
    expect([pace.waitMs(9, 0), pace.waitMs(16, 0)]).toEqual([7, 0]);
  });

  it('keep slots for regions that the kernel waits for, and use buffers again', () => {
    const slots = new CopySlots();
    let woken = 0;
    const wake = () => woken++;
    const take = (isUrgent: boolean) => Array.from({ length: 9 }, () => slots.take(PAGE, isUrgent, wake));
    const [background, urgent] = [take(false), take(true)];
    expect([background.indexOf(null), urgent.indexOf(null)]).toEqual([8, 8]);
    slots.give(urgent[0] as Uint8Array);
    expect(woken).toBe(1);
    expect(slots.take(PAGE, false, wake)).toBeNull();
    expect(slots.take(PAGE, true, wake)).toBe(urgent[0]);
    expect(new CopySlots().take(2 ** 30, true, wake)).toHaveLength(BUFFER_BYTES_MAX);
  });
});

it('copies long runs only while no I/O waits for a copy, and no rate is set', async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => void vi.useRealTimers());
  let rate = 0;
  const limits = new CopyLimits(() => rate);
  vi.spyOn(limits, 'percent', 'get').mockReturnValue(100);
  const onEnded = vi.fn();
  const running = new RunningCopies({
    ...{ uuid: 'm', parameters: { regionSizeSectors: 1024, targetSectors: 2 ** 20 }, limits, onEnded },
    ...{ isAborted: () => false, onRewritten: () => {}, onReady: () => {} },
  });
  const lengths = [running.nextRunRegions];
  running.begin({ from: 0, to: 1 }, { legs: [], sources: [] }, true);
  await expect.poll(() => onEnded.mock.calls.length).toBe(1);
  lengths.push(running.nextRunRegions);
  vi.advanceTimersByTime(1000);
  lengths.push(running.nextRunRegions);
  rate = 2 ** 30;
  expect([...lengths, running.nextRunRegions]).toEqual([8, 2, 8, 2]);
});
