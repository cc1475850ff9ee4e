import { RequestType as R } from '@dmlog/protocol';
import { describe, expect, it } from 'vitest';
import { resumed, TestHost } from './host.js';

/**
 * A leg takes writes, fails one flush, loses its cache, and works again: the next flush succeeds and says
 * nothing of that.
 */
const TEXT = '16384 disk /dev/log 1024';
const LAZY = { lazyClear: { milliseconds: 500, regionsMax: 100 }, keeps: true };

/** Region 3 was written before the flush that fails; region 4 is written after it. */
function afterFailedFlush(host: TestHost): TestHost {
  resumed(host);
  host.ask(R.MARK_REGION, 3);
  host.later(R.FLUSH);
  host.ask(R.CLEAR_REGION, 3);
  host.failLegFlushes = true;
  pass(host, 0, 3000);
  host.failLegFlushes = false;
  host.ask(R.MARK_REGION, 4);
  host.later(R.FLUSH);
  host.ask(R.CLEAR_REGION, 4);
  return host;
}

function pass(host: TestHost, fromMs: number, toMs: number): void {
  for (let now = fromMs; now <= toMs; now += 100) host.tick(now);
}

const nosync = () => afterFailedFlush(new TestHost(`${TEXT} nosync`, LAZY));
const others = [0, 1, 2, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15];

describe('a flush of the legs that failed', () => {
  it('leaves what was written before dirty, whatever later flushes say', () => {
    const host = nosync();
    pass(host, 3100, 60_000);
    expect(host.cleanOnMedia()).toEqual(others);
    expect(host.log.summary().needsTable).toBe('lost-writes');
    // Nothing waits for time or flushes any more.
    expect(host.log.needsTick).toBe(false);
    host.log.checkInvariants();
  });

  it('ends all resync of its table, also after suspend and resume', () => {
    const host = nosync();
    host.ask(R.SET_REGION_SYNC, 3, 0);
    host.ask(R.PRESUSPEND);
    host.later(R.POSTSUSPEND);
    host.later(R.RESUME);
    expect(host.log.isInSync(3)).toBe(false);
    expect(host.ask(R.GET_RESYNC_WORK).first).toBe(0);
  });

  it('is not forgotten by suspend and resume of the same table', () => {
    const host = nosync();
    host.ask(R.PRESUSPEND);
    expect(host.later(R.POSTSUSPEND).errno).toBe(0);
    expect(host.cleanOnMedia()).toEqual(others);
    expect(host.later(R.RESUME).errno).toBe(0);
    host.ask(R.MARK_REGION, 5);
    host.later(R.FLUSH);
    host.ask(R.CLEAR_REGION, 5);
    pass(host, 3100, 60_000);
    host.ask(R.PRESUSPEND);
    host.later(R.POSTSUSPEND);
    expect(host.cleanOnMedia()).toEqual(others.filter((region) => region !== 5));
  });

  it('is met in the drain of POSTSUSPEND, too', () => {
    const host = resumed(new TestHost(`${TEXT} nosync`, LAZY));
    host.ask(R.MARK_REGION, 3);
    host.later(R.FLUSH);
    host.ask(R.CLEAR_REGION, 3);
    host.failLegFlushes = true;
    host.ask(R.PRESUSPEND);
    expect(host.later(R.POSTSUSPEND).errno).toBe(0);
    host.failLegFlushes = false;
    host.later(R.RESUME);
    pass(host, 0, 10_000);
    host.ask(R.POSTSUSPEND);
    expect(host.cleanOnMedia()).not.toContain(3);
  });

  it('is not forgotten by a restart of the daemon', () => {
    const host = nosync();
    expect(host.restart()).toBeNull();
    expect(host.log.summary().needsTable).toBe('lost-writes');
    pass(host, 0, 60_000);
    host.ask(R.POSTSUSPEND);
    expect(host.cleanOnMedia()).toEqual(others);
  });

  it('ends with the next table, which copies what was in doubt', () => {
    const old = nosync();
    old.ask(R.POSTSUSPEND);
    const host = resumed(new TestHost(TEXT, { ...LAZY, media: old.media }));
    expect(host.log.summary()).toMatchObject({ inSyncCount: 14, needsTable: null });
    for (const region of [3, 4]) {
      expect(host.ask(R.GET_RESYNC_WORK)).toMatchObject({ first: 1, second: region });
      host.ask(R.SET_REGION_SYNC, region, 1);
      host.ask(R.CLEAR_REGION, region);
    }
    pass(host, 0, 5000);
    expect(host.cleanOnMedia()).toHaveLength(16);
  });
});

describe('legs that could not be asked to flush', () => {
  it('have lost nothing: the regions become clean once they could', () => {
    const host = resumed(new TestHost(`${TEXT} nosync`, LAZY));
    host.auto = false;
    host.ask(R.MARK_REGION, 3);
    host.later(R.FLUSH);
    host.endWrite();
    host.ask(R.CLEAR_REGION, 3);
    for (let now = 0; !host.legFlushUnderWay; now += 100) host.tick(now);
    host.missLegFlush();
    expect(host.ask(R.IS_CLEAN, 3).first).toBe(0);
    host.auto = true;
    pass(host, 3000, 10_000);
    expect(host.cleanOnMedia()).toContain(3);
    expect(host.log.summary().needsTable).toBeNull();
  });
});

describe('regions whose legs were seen to differ', () => {
  it('are dirty at once and stay so, whatever is cleared, until another table copies them', () => {
    const host = resumed(new TestHost(`${TEXT} nosync`, LAZY));
    host.ask(R.MARK_REGION, 3);
    host.later(R.FLUSH);
    host.ask(R.CLEAR_REGION, 3);
    host.disk.distrust(2, 5);
    pass(host, 0, 60_000);
    host.ask(R.MARK_REGION, 3);
    host.later(R.FLUSH);
    expect(host.cleanOnMedia()).toEqual([0, 1, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15]);
    expect(host.log.summary()).toMatchObject({ inSyncCount: 16, needsTable: 'lost-writes' });
    host.log.checkInvariants();
    host.ask(R.CLEAR_REGION, 3);
    host.disk.distrust(7, 8);
    host.later(R.POSTSUSPEND);
    const next = resumed(new TestHost(TEXT, { ...LAZY, media: host.media }));
    expect(next.log.summary()).toMatchObject({ inSyncCount: 12, needsTable: null });
  });
});

it('keeps regions dirty that were cleared before a FLUSH failed, whose event hides a failed fsync', () => {
  const host = resumed(new TestHost(`${TEXT} nosync`, LAZY));
  host.ask(R.MARK_REGION, 3);
  host.later(R.FLUSH);
  host.ask(R.CLEAR_REGION, 3);
  host.failWrites = 5;
  host.ask(R.MARK_REGION, 4);
  expect(host.later(R.FLUSH).errno).toBe(5);
  host.failWrites = 0;
  pass(host, 0, 60_000);
  host.ask(R.PRESUSPEND);
  expect(host.later(R.POSTSUSPEND).errno).toBe(0);
  expect(host.cleanOnMedia()).toEqual(others);
  host.log.checkInvariants();
});
