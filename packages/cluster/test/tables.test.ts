import { isCleanIn, ReplyKind } from '@dmlog/log';
import { BITMAP_OFFSET, freshControl } from '@dmlog/log/internal';
import { Errno, RequestType } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { EntryType, entry } from '../src/agreed/entries.js';
import { ClusterEffects } from '../src/cluster-effects.js';
import { LATE_WRITE_MS } from '../src/image/image-writer.js';
import { KeptReplica } from '../src/kept/kept-replica.js';
import { ClusteredLog } from '../src/node/clustered-log.js';
import { Wire } from './kernel-model.js';
import { freshMemory, LoneDaemon, type LoneDaemonOptions, REGIONS } from './lone-daemon.js';

/** A daemon, and the log of its mirror's table: all regions are in sync and clean. */
function inUse(options: LoneDaemonOptions = {}) {
  const daemon = new LoneDaemon('disk', options);
  daemon.image?.fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + 1);
  const table = () =>
    new ClusteredLog(daemon.replica, false, { control: freshControl(), body: new Uint8Array(0) });
  const log = table();
  expect(daemon.ask(log, 'RESUME')).toBe(0);
  const isClean = (region: number) => daemon.replica.state?.clean.get(region);
  return { daemon, log, table, isClean };
}

/** As a kernel does whose question found no daemon, or was told that the log is not known. */
function reconnect(daemon: LoneDaemon, log: ClusteredLog): void {
  log.reconnects();
  expect(daemon.ask(log, 'RESUME')).toBe(0);
}

it('a table whose POSTSUSPEND nobody heard says RESUME again, for its last CLEAR: the marks are those of the table that took its place', () => {
  const { daemon, log: old, table, isClean } = inUse();
  const log = table();
  reconnect(daemon, log);
  // It may be loaded only, and ask for the count.
  expect(daemon.replica.isOwner(old)).toBe(true);
  expect(daemon.ask(log, 'MARK_REGION', 3)).toBe(Errno.ESRCH);
  reconnect(daemon, log);
  for (const [type, ...words] of [['MARK_REGION', 3], ['FLUSH']] as const)
    expect(daemon.ask(log, type, ...words)).toBe(0);
  reconnect(daemon, old);
  expect(daemon.ask(old, 'CLEAR_REGION', 3)).toBe(0);
  for (let ms = 0; ms < 5000; ms += 500) daemon.tick(log, ms);
  expect(isClean(3)).toBe(false);
  expect(daemon.ask(log, 'CLEAR_REGION', 3)).toBe(0);
  for (let ms = 5000; ms < 10_000; ms += 500) daemon.tick(log, ms);
  expect(isClean(3)).toBe(true);
});

it('a suspended table stays suspended when it says RESUME again for its last FLUSH, and not when it is resumed', () => {
  const { daemon, log } = inUse();
  for (const type of ['PRESUSPEND', 'POSTSUSPEND'] as const) expect(daemon.ask(log, type)).toBe(0);
  reconnect(daemon, log);
  expect([daemon.ask(log, 'FLUSH'), daemon.replica.mirror]).toEqual([0, 'suspended']);
  expect([daemon.ask(log, 'RESUME'), daemon.replica.mirror]).toEqual([0, 'live']);
});

it('… also if two threads of the kernel reconnect together', () => {
  const { daemon, log } = inUse();
  for (const type of ['PRESUSPEND', 'POSTSUSPEND'] as const) expect(daemon.ask(log, type)).toBe(0);
  log.reconnects();
  reconnect(daemon, log);
  expect([daemon.ask(log, 'RESUME'), daemon.replica.mirror]).toEqual([0, 'suspended']);
  expect([daemon.ask(log, 'RESUME'), daemon.replica.mirror]).toEqual([0, 'live']);
});

it('… but one that was resumed while no daemon heard it is taken for live as soon as it is used', () => {
  const { daemon, log } = inUse();
  for (const type of ['PRESUSPEND', 'POSTSUSPEND'] as const) expect(daemon.ask(log, type)).toBe(0);
  reconnect(daemon, log);
  expect(daemon.ask(log, 'IN_SYNC', 3)).toBe(Errno.ESRCH);
  reconnect(daemon, log);
  expect([daemon.isInSync(log, 3), daemon.replica.mirror]).toEqual([1, 'live']);
});

/** Asks, and lets nothing else happen: no message leaves, and none arrives. */
function askAlone(log: ClusteredLog, type: keyof typeof RequestType, ...words: number[]): ClusterEffects {
  const effects = new ClusterEffects();
  log.request(new Wire().request('LVM-test', 1, { type: RequestType[type], words }), 0, effects);
  return effects;
}

it('a leg that failed is told to the group before the kernel gets its answer', () => {
  const { daemon, log, isClean } = inUse();
  expect([askAlone(log, 'SET_REGION_SYNC', 4, 0).reply, isClean(4)]).toEqual([ReplyKind.LATER, true]);
  expect([daemon.ask(log, 'SET_REGION_SYNC', 4, 0), isClean(4)]).toEqual([0, false]);
});

it('what is given up while a kernel reconnects, and nobody knows its marks, stays marked', () => {
  const { daemon, log: old, table, isClean } = inUse();
  for (const [type, ...words] of [['MARK_REGION', 3], ['FLUSH']] as const)
    expect(daemon.ask(old, type, ...words)).toBe(0);
  expect(askAlone(old, 'CLEAR_REGION', 3).flushLegs).toBe(true);
  const log = new ClusteredLog(daemon.replica, true);
  expect(askAlone(log, 'MARK_REGION', 3).reply).toBe(ReplyKind.UNKNOWN);
  expect(askAlone(log, 'RESUME').reply).toBe(ReplyKind.ACK);
  daemon.replica.legsFlushed(true, new ClusterEffects());
  daemon.tick(table(), 100);
  expect([daemon.replica.mirror, isClean(3), isClean(4)]).toEqual(['live', false, false]);
});

it('a kernel that is being resumed is not told that all is in sync: it would never ask again', () => {
  const { daemon, log, table } = inUse();
  for (const type of ['PRESUSPEND', 'POSTSUSPEND'] as const) expect(daemon.ask(log, type)).toBe(0);
  const next = table();
  expect(askAlone(next, 'GET_SYNC_COUNT').first).toBe(0);
  expect(askAlone(next, 'RESUME').reply).toBe(ReplyKind.LATER);
  expect(askAlone(next, 'GET_SYNC_COUNT').first).toBe(0);
  daemon.tick(next, 100);
  expect([daemon.replica.mirror, askAlone(next, 'GET_SYNC_COUNT').first]).toEqual(['live', REGIONS]);
});

it('a kernel that is being suspended is not told that all is in sync: it would forget a failed leg', () => {
  const { daemon, log } = inUse();
  expect(askAlone(log, 'GET_SYNC_COUNT').first).toBe(REGIONS);
  expect(daemon.ask(log, 'PRESUSPEND')).toBe(0);
  expect(askAlone(log, 'POSTSUSPEND').reply).toBe(ReplyKind.LATER);
  expect(askAlone(log, 'GET_SYNC_COUNT').first).toBe(REGIONS - 1);
});

it('what is given up while its node joins the group again stays marked if it is marked meanwhile', () => {
  const { daemon, log, isClean } = inUse();
  for (const [type, ...words] of [['MARK_REGION', 3], ['FLUSH']] as const)
    expect(daemon.ask(log, type, ...words)).toBe(0);
  daemon.holdsFlushes = true;
  expect(daemon.ask(log, 'CLEAR_REGION', 3)).toBe(0);
  daemon.loseGroup();
  daemon.onJoined = () => daemon.release();
  const answers: (number | undefined)[] = [];
  // At once when it takes part: before anything that it had to say is in order.
  daemon.onActive = () => {
    for (const [type, ...words] of [['MARK_REGION', 3], ['FLUSH']] as const)
      answers.push(daemon.send(log, type, ...words)());
  };
  for (let ms = 0; ms < 5000; ms += 500) daemon.tick(log, ms);
  expect([answers.length, daemon.ask(log, 'FLUSH'), isClean(3)]).toEqual([2, 0, false]);
});

/** Region 3 is marked, and the flush of the legs for POSTSUSPEND does not end. */
function beginSuspend(daemon: LoneDaemon, log: ClusteredLog): void {
  expect(daemon.ask(log, 'MARK_REGION', 3)).toBe(0);
  daemon.holdsFlushes = true;
  expect(daemon.send(log, 'POSTSUSPEND')()).toBeUndefined();
}

function diedSuspending(before: LoneDaemon, old: ClusteredLog, memory: ReturnType<typeof freshMemory>) {
  beginSuspend(before, old);
  return restarted(before, memory);
}

/** The next daemon, with a table that got its POSTSUSPEND. */
function restarted(before: LoneDaemon, memory: ReturnType<typeof freshMemory>) {
  const daemon = new LoneDaemon('disk', {
    before,
    kept: KeptReplica.found(memory, REGIONS) as KeptReplica,
  });
  const log = new ClusteredLog(daemon.replica, false, { control: freshControl(), body: new Uint8Array(0) });
  expect(daemon.replica.goOnFor(log, 'suspended')).toBe(true);
  return { daemon, log };
}

it('a daemon that died in the middle of a suspend goes on with that, and leaves the group to a table of another length', () => {
  const memory = freshMemory();
  const { daemon: before, log: old } = inUse({ kept: KeptReplica.fresh(memory, REGIONS) });
  const { daemon, log } = diedSuspending(before, old, memory);
  for (let ms = 1; ms < 5000; ms += 500) daemon.tick(log, ms);
  expect([daemon.replica.mirror, daemon.replica.state?.clean.get(3)]).toEqual(['suspended', true]);
});

it('… also if the next daemon dies before it has joined the group', () => {
  const memory = freshMemory();
  const { daemon: first, log: old } = inUse({ kept: KeptReplica.fresh(memory, REGIONS) });
  const { daemon: second, log: found } = diedSuspending(first, old, memory);
  second.holdsJoins = true;
  second.tick(found, 1);
  const { daemon, log } = restarted(second, memory);
  for (let ms = 1; ms < 5000; ms += 500) daemon.tick(log, ms);
  expect(daemon.replica.mirror).toBe('suspended');
});

it('a CLEAR that follows POSTSUSPEND counts if the daemon dies, and the same table is resumed', () => {
  const memory = freshMemory();
  const { daemon: before, log: old } = inUse({ kept: KeptReplica.fresh(memory, REGIONS) });
  beginSuspend(before, old);
  expect(before.ask(old, 'CLEAR_REGION', 3)).toBe(0);
  const { daemon, log } = restarted(before, memory);
  expect(daemon.ask(log, 'RESUME')).toBe(0);
  for (let ms = 1; ms < 5000; ms += 500) daemon.tick(log, ms);
  expect([daemon.replica.mirror, daemon.replica.state?.clean.get(3)]).toEqual(['live', true]);
});

it('a table that is resumed while the next daemon ends its suspend has its new marks counted', () => {
  const memory = freshMemory();
  const { daemon: before, log: old } = inUse({ kept: KeptReplica.fresh(memory, REGIONS) });
  const { daemon, log } = diedSuspending(before, old, memory);
  let answer: (() => number | undefined) | null = null;
  // What the daemon has to say of the suspend is not in order yet.
  daemon.onFlushed = () => {
    daemon.onFlushed = () => {};
    answer = daemon.send(log, 'RESUME');
  };
  daemon.tick(log, 1);
  expect([answer === null, daemon.replica.mirror]).toEqual([false, 'live']);
  expect(daemon.ask(log, 'MARK_REGION', 3)).toBe(0);
  expect([daemon.ask(log, 'FLUSH'), daemon.replica.state?.clean.get(3)]).toEqual([0, false]);
  daemon.flushes = 'refused by a leg';
  expect(daemon.ask(log, 'CLEAR_REGION', 3)).toBe(0);
  daemon.flushes = 'well';
  for (let ms = 2; ms < 5000; ms += 500) daemon.tick(log, ms);
  expect(daemon.replica.state?.clean.get(3), 'after a failed flush of the legs').toBe(false);
});

it('a RESUME waits for no SUSPENDED that was lost with the group', () => {
  const memory = freshMemory();
  const { daemon: before, log: old } = inUse({ kept: KeptReplica.fresh(memory, REGIONS) });
  const { daemon, log } = diedSuspending(before, old, memory);
  let answer = (): number | undefined => undefined;
  // Each member numbers its messages from 1, so the next one's first message could pass for SUSPENDED.
  daemon.onJoined = () => void daemon.replica.member?.submit([entry(EntryType.REQUEST_ACKS)]);
  daemon.onFlushed = () => {
    daemon.onFlushed = () => {};
    daemon.loseGroup();
    daemon.onJoined = () => {
      answer = daemon.send(log, 'RESUME');
    };
  };
  for (let ms = 1; ms < 5000; ms += 500) daemon.tick(log, ms);
  expect([answer(), daemon.replica.mirror]).toEqual([0, 'live']);
});

it('who takes the image over looks at it once more, as a write of the process before may get there late', () => {
  const memory = freshMemory();
  const { daemon: before, log: old } = inUse({ kept: KeptReplica.fresh(memory, REGIONS) });
  for (const [type, ...words] of [['MARK_REGION', 3], ['FLUSH']] as const)
    expect(before.ask(old, type, ...words)).toBe(0);
  const kept = KeptReplica.found(memory, REGIONS) as KeptReplica;
  const daemon = new LoneDaemon('disk', { before, kept });
  const log = new ClusteredLog(daemon.replica, true);
  expect(daemon.ask(log, 'RESUME')).toBe(0);
  daemon.tick(log, 100);
  const image = daemon.image as Uint8Array;
  expect(isCleanIn(image, 3)).toBe(false);
  image.fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + 1);
  daemon.tick(log, 200);
  expect(isCleanIn(image, 3)).toBe(true);
  daemon.tick(log, 200 + LATE_WRITE_MS);
  expect(isCleanIn(image, 3)).toBe(false);
});

it('a daemon without its state gives up the regions that it had leased, and keeps them while its kernel may copy', () => {
  const one = new LoneDaemon('core', { nodes: [1, 2] });
  const two = new LoneDaemon('core', { beside: one });
  const log = new ClusteredLog(two.replica, false);
  one.ask(new ClusteredLog(one.replica, false), 'RESUME');
  for (const type of ['RESUME', 'GET_RESYNC_WORK'] as const) two.ask(log, type);
  const [, region] = two.work;
  two.ask(log, 'SET_REGION_SYNC', region, 1);
  const stateOf = ({ replica: { state } }: LoneDaemon) => ({
    isWork: state?.work.get(region),
    isBelieved: state?.believed.get(region),
    lessee: state?.lessee(region),
  });
  expect([two.isInSync(log, region), stateOf(one)]).toEqual([
    1,
    { isWork: true, isBelieved: false, lessee: 2 },
  ]);

  const next = new LoneDaemon('core', { before: two, beside: one });
  const reconnected = new ClusteredLog(next.replica, true);
  reconnect(next, reconnected);
  next.send(reconnected, 'IN_SYNC', region);
  reconnect(next, reconnected);
  expect(stateOf(one)).toEqual({ isWork: false, isBelieved: true, lessee: 2 });
  next.ask(reconnected, 'GET_RESYNC_WORK');
  expect([next.work[0], stateOf(one)]).toEqual([0, { isWork: false, isBelieved: true, lessee: 0 }]);
});
