import { isCleanIn, readImageRecord } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { Errno } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { bootIdWords, EntryType, entry } from '../src/agreed/entries.js';
import type { StateWatcher } from '../src/agreed/region-state.js';
import { CommitTracker } from '../src/membership/commit-tracker.js';
import { NO_POSITIONS } from '../src/membership/messages.js';
import { ClusteredLog } from '../src/node/clustered-log.js';
import { LoneDaemon } from './lone-daemon.js';

/**
 * A daemon that keeps the image of a disk log on which nothing is clean; a write of somebody else has made it
 * say that everything is.
 */
function overwritten() {
  const daemon = new LoneDaemon('disk');
  const log = new ClusteredLog(daemon.replica, false);
  expect(daemon.ask(log, 'RESUME')).toBe(0);
  const image = daemon.image as Uint8Array;
  expect(isCleanIn(image, 5)).toBe(false);
  image.fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + 1);
  return { daemon, image, log };
}

/** A daemon that has begun with an image on which the first regions are clean. */
function begunClean() {
  const daemon = new LoneDaemon('disk');
  const image = daemon.image as Uint8Array;
  image.fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + 1);
  const log = new ClusteredLog(daemon.replica, false);
  daemon.ask(log, 'RESUME');
  return { daemon, image, log };
}

it('the image is read and written again when somebody has written it who is not the writer any more', () => {
  const { daemon, image } = overwritten();
  daemon.submit([entry(EntryType.WROTE_LATE)]);
  expect(isCleanIn(image, 5)).toBe(false);
  expect(daemon.replica.image?.buffer?.idle).toBe(true);
});

it('… and when a node is back that was taken for dead, as it may have been in the middle of a write to the image', () => {
  const { daemon, image } = overwritten();
  daemon.replica.state?.meet(2, '2'.padStart(32, '0'), true);
  daemon.submit([entry(EntryType.REQUEST_ACKS)]);
  expect(isCleanIn(image, 5)).toBe(false);
});

it('a FLUSH for a region that was just resynced waits until the image calls it dirty', () => {
  const { daemon, image, log } = begunClean();
  daemon.holdsWrites = true;
  daemon.submit([entry(EntryType.FAILED, [5])]);
  daemon.submit([entry(EntryType.SUSPENDED, [0]), entry(EntryType.RESUMED)]);
  daemon.ask(log, 'GET_RESYNC_WORK');
  expect(daemon.work).toEqual([1, 5]);
  daemon.ask(log, 'SET_REGION_SYNC', 5, 1);
  const flushed = daemon.send(log, 'FLUSH', 5);
  expect([flushed(), isCleanIn(image, 5)]).toEqual([undefined, true]);
  daemon.release();
  expect([flushed(), isCleanIn(image, 5)]).toEqual([0, false]);
});

it('a founder reads the image again if the ring has changed during its read', () => {
  const daemon = new LoneDaemon('disk', { nodes: [1, 2, 3] });
  const image = daemon.image as Uint8Array;
  image.fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + 1);
  daemon.holdsReads = true;
  const log = new ClusteredLog(daemon.replica, false);
  const resumed = daemon.send(log, 'RESUME');
  daemon.hears([]);
  // The other nodes found the log, mark a region, and reboot.
  image[BITMAP_OFFSET] = 0xff & ~(1 << 5);
  daemon.hears([2, 3]);
  daemon.release();
  daemon.tick(log, 1);
  expect(resumed()).toBe(0);
  expect([4, 5].map((region) => daemon.isInSync(log, region))).toEqual([1, 0]);
});

it.each([
  ['in doubt, when another one may have kept it while this one was cut off', [], true],
  ['overwritten, when this one has kept it all the time', [2, 3], false],
])('what is dirty on the image and nowhere else is %s', (_, heard, isFound) => {
  const daemon = new LoneDaemon('disk', { nodes: [1, 2, 3] });
  const image = daemon.image as Uint8Array;
  image.fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + 1);
  const log = new ClusteredLog(daemon.replica, false);
  daemon.ask(log, 'RESUME');
  daemon.hears([2]);
  daemon.hears(heard);
  // Node 3 goes on with node 2, on which no daemon runs.
  image[BITMAP_OFFSET] = 0xff & ~(1 << 5);
  daemon.hears([2]);
  expect(daemon.replica.operational).toBe(true);
  expect([4, 5].map((region) => daemon.replica.state?.suspect.get(region))).toEqual([false, isFound]);
  daemon.ask(log, 'MARK_REGION', 4);
  daemon.ask(log, 'FLUSH');
  expect([4, 5].map((region) => isCleanIn(image, region))).toEqual([false, !isFound]);
});

it.each([
  ['clean', begunClean],
  ['dirty', overwritten],
])('a held image is not written, and is read before the mark of a %s region is answered', (_, begin) => {
  const { daemon, image, log } = begin();
  daemon.replica.image?.hold(true);
  daemon.ask(log, 'MARK_REGION', 5);
  const flushed = daemon.send(log, 'FLUSH');
  expect([flushed(), isCleanIn(image, 5)]).toEqual([undefined, true]);
  daemon.replica.image?.hold(false);
  daemon.tick(log, 1);
  expect([flushed(), isCleanIn(image, 5)]).toEqual([0, false]);
});

it('a held image does not keep a mirror from being suspended', () => {
  const { daemon, image, log } = begunClean();
  daemon.ask(log, 'MARK_REGION', 5);
  daemon.ask(log, 'FLUSH');
  daemon.replica.image?.hold(true);
  daemon.ask(log, 'CLEAR_REGION', 5);
  daemon.ask(log, 'PRESUSPEND');
  expect([daemon.ask(log, 'POSTSUSPEND'), isCleanIn(image, 5)]).toEqual([0, false]);
});

it('a write that nobody overtook is not spoken of', () => {
  const { daemon } = overwritten();
  const told: string[] = [];
  const { state } = daemon.replica;
  const watcher = state?.watcher as StateWatcher;
  watcher.wroteLate = () => told.push('late');
  daemon.submit([entry(EntryType.MARK, [3])]);
  expect(told).toEqual([]);
});

it('what a member has written as the writer in one history says nothing about another one', () => {
  const tracker = new CommitTracker();
  tracker.disk = { marks: 7, clears: 7, failed: 0 };
  tracker.ownDisk = tracker.disk;
  tracker.newHistory();
  expect([tracker.disk, tracker.ownDisk]).toEqual([NO_POSITIONS, NO_POSITIONS]);
});

it('a kernel is told that it may write one leg of a region only when the image shows the region dirty', () => {
  const { daemon, image, log } = begunClean();
  expect([daemon.isInSync(log, 5), isCleanIn(image, 5)]).toEqual([1, true]);
  daemon.holdsWrites = true;
  const bootId = bootIdWords('1'.padStart(32, '0'));
  daemon.submit([entry(EntryType.BROUGHT_GIVEN_UP, [...bootId, 5, 1])]);
  expect(daemon.replica.state?.givenUp.get(5)).toBe(true);
  expect([daemon.isInSync(log, 5), daemon.replica.mustWait(5), isCleanIn(image, 5)]).toEqual([
    null,
    true,
    true,
  ]);
  expect(daemon.isInSync(log, 4)).toBe(1);
  daemon.release();
  expect([daemon.isInSync(log, 5), daemon.replica.mustWait(5), isCleanIn(image, 5)]).toEqual([
    0,
    false,
    false,
  ]);
});

it('… also when the region was marked in the very message with which it was given up', () => {
  const { daemon, image, log } = begunClean();
  daemon.holdsWrites = true;
  const bootId = bootIdWords('1'.padStart(32, '0'));
  daemon.submit([entry(EntryType.MARK, [5]), entry(EntryType.BROUGHT_GIVEN_UP, [...bootId, 5, 1])]);
  expect([daemon.isInSync(log, 5), isCleanIn(image, 5)]).toEqual([null, true]);
  daemon.release();
  expect([daemon.isInSync(log, 5), isCleanIn(image, 5)]).toEqual([0, false]);
});

it('… also when it became work before it was given up, while the log device failed', () => {
  const { daemon, image, log } = begunClean();
  daemon.failsWrites = true;
  daemon.submit([entry(EntryType.FAILED, [5]), entry(EntryType.RESUMED)]);
  expect(daemon.replica.state?.work.get(5)).toBe(true);
  daemon.submit([entry(EntryType.FAILED, [5])]);
  expect([daemon.isInSync(log, 5), isCleanIn(image, 5)]).toEqual([null, true]);
  daemon.failsWrites = false;
  daemon.tick(log, 60_000);
  expect([daemon.isInSync(log, 5), isCleanIn(image, 5)]).toEqual([0, false]);
});

it('a FLUSH of a region that is marked without a MARK, by a failed write to a leg, waits for the image as well', () => {
  const { daemon, image, log } = begunClean();
  daemon.failsWrites = true;
  daemon.ask(log, 'SET_REGION_SYNC', 4, 0);
  daemon.ask(log, 'MARK_REGION', 4);
  const refused = daemon.send(log, 'FLUSH');
  expect([refused(), isCleanIn(image, 4)]).toEqual([undefined, true]);
  daemon.tick(log, 60_000);
  expect(refused()).toBe(5);
  daemon.failsWrites = false;
  daemon.tick(log, 120_000);
  expect([daemon.ask(log, 'FLUSH'), isCleanIn(image, 4)]).toEqual([0, false]);
});

it.each([
  'and is recovered after the reload',
  'and is recovered after a reload of which nobody has heard the suspend',
])(
  'what a kernel clears whose FLUSH was refused stays dirty, as it tells nobody of a leg that fails, %s',
  (how) => {
    const { daemon, image, log } = begunClean();
    for (const type of ['MARK_REGION', 'FLUSH'] as const)
      daemon.ask(log, type, ...(type === 'FLUSH' ? [] : [4]));
    daemon.failsWrites = true;
    daemon.ask(log, 'MARK_REGION', 5);
    const refused = daemon.send(log, 'FLUSH');
    daemon.tick(log, 60_000);
    expect(refused()).toBe(5);
    daemon.failsWrites = false;
    daemon.tick(log, 120_000);
    daemon.ask(log, 'CLEAR_REGION', 4);
    for (const at of [180_000, 240_000, 300_000]) daemon.tick(log, at);
    expect([isCleanIn(image, 4), daemon.replica.state?.clean.get(4)]).toEqual([false, false]);
    if (!how.includes('nobody'))
      for (const type of ['PRESUSPEND', 'POSTSUSPEND'] as const) daemon.ask(log, type);
    const next = new ClusteredLog(daemon.replica, false);
    daemon.ask(next, 'RESUME');
    // In the place of a table that seems live it is believed only when it asks of regions.
    if (how.includes('nobody')) expect(daemon.ask(next, 'MARK_REGION', 6)).toBe(Errno.ESRCH);
    daemon.ask(next, 'RESUME');
    expect([4, 5, 6].map((region) => daemon.replica.state?.work.get(region))).toEqual([true, true, false]);
    daemon.ask(next, 'MARK_REGION', 6);
    daemon.ask(next, 'CLEAR_REGION', 6);
    daemon.tick(next, 360_000);
    expect(daemon.replica.state?.clean.get(6)).toBe(true);
  },
);

it('a founder records its legs before a node with a lower id becomes the writer', () => {
  const one = new LoneDaemon('disk', { nodes: [1, 2] });
  const two = new LoneDaemon('disk', { beside: one });
  const legs = ['a', 'b'].map((digit) => digit.repeat(32));
  // The bitmap is written before the record.
  (two.image as Uint8Array).fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + 1);
  two.subject = { legs, doubt: { reason: 'the legs differ', copies: true } };
  two.holdsWrites = true;
  two.send(new ClusteredLog(two.replica, false), 'RESUME');
  one.send(new ClusteredLog(one.replica, false), 'RESUME');
  two.release();
  two.submit([entry(EntryType.REQUEST_ACKS)]);
  expect(readImageRecord(two.image as Uint8Array)?.legs).toEqual(legs);
  expect(one.replica.member?.writer).toBe(1);
});

it('a log device that failed works again as soon as it can be read, or as another member writes it', () => {
  const one = new LoneDaemon('disk', { nodes: [1, 2] });
  const two = new LoneDaemon('disk', { beside: one });
  (two.image as Uint8Array).fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + 1);
  const log = new ClusteredLog(two.replica, false);
  two.ask(log, 'RESUME');
  two.failsReads = true;
  two.submit([entry(EntryType.WROTE_LATE)]);
  expect(two.replica.image?.deviceStatus).toBe('D');
  two.failsReads = false;
  two.tick(log, 1000);
  expect(two.replica.image?.deviceStatus).toBe('A');
  two.failsWrites = true;
  two.send(log, 'MARK_REGION', 4);
  two.send(log, 'FLUSH');
  expect(two.replica.image?.deviceStatus).toBe('D');
  // The participant with the lowest node id keeps the image.
  one.ask(new ClusteredLog(one.replica, false), 'RESUME');
  two.tick(log, 2000);
  expect([two.replica.member?.writer, two.replica.image?.deviceStatus]).toEqual([1, 'A']);
});

it('the log of a labelled mirror is not founded while no copy can be read', () => {
  const refusalOf = (labelled: boolean): string | null => {
    const daemon = new LoneDaemon('disk', { labelled });
    daemon.failsReads = true;
    daemon.send(new ClusteredLog(daemon.replica, false), 'RESUME');
    return daemon.replica.refusal;
  };
  expect(refusalOf(true)).toMatch(/no copy of the log can be read/);
  expect(refusalOf(false)).toBeNull();
});

it('a founder whose image fails lets no write pass to one leg, not even at a suspend', () => {
  const daemon = new LoneDaemon('disk');
  daemon.failsReads = daemon.failsWrites = true;
  const log = new ClusteredLog(daemon.replica, false);
  daemon.ask(log, 'RESUME');
  daemon.ask(log, 'PRESUSPEND');
  const waits = (nowMs: number): number => {
    daemon.tick(log, nowMs);
    daemon.ask(log, 'IS_REMOTE_RECOVERING', 5);
    return daemon.work[0];
  };
  expect([1, 1000, 5000, 6000].map(waits)).toEqual([1, 1, 0, 0]);
  expect(daemon.isInSync(log, 5)).toBe(1);
  const flushed = daemon.send(log, 'FLUSH', 5);
  daemon.tick(log, 8000);
  expect(flushed()).toBe(Errno.EIO);
});
