import { Errno, RequestType as R } from '@dmlog/protocol';
import { describe, expect, it } from 'vitest';
import { parseConstructor } from '../src/index.js';
import { resumed, TestHost } from './host.js';

const TEXT = '16384 disk /dev/log 1024 nosync direct_reads direct_writes';
const PERIOD_MS = 100;
let nowMs = 0;

const start = (): TestHost =>
  resumed(new TestHost(TEXT, { keeps: true, lazyClear: { milliseconds: PERIOD_MS, regionsMax: 1000 } }));

/** The regions that are dirty on the medium when lazy clear has had all its time. */
function staysDirty(host: TestHost): number[] {
  for (let i = 0; i < 8; i++) {
    nowMs += PERIOD_MS;
    host.tick(nowMs);
    host.log.checkInvariants();
  }
  const clean = host.cleanOnMedia();
  return Array.from({ length: 16 }, (_, region) => region).filter((region) => !clean.includes(region));
}

function write(host: TestHost, ...regions: number[]): void {
  host.ask(R.MARK_REGION, ...regions);
  host.ask(R.FLUSH);
  host.ask(R.CLEAR_REGION, ...regions);
}

describe('hot regions', () => {
  it('stay dirty whatever the kernel clears, cost no flush, and become clean when they are let go', () => {
    const host = start();
    write(host, 2, 9);
    host.keepHot([2, 5]);
    write(host, 3);
    expect(staysDirty(host)).toEqual([2, 3, 4]);
    expect([host.disk.isLazy(3), host.log.needsTick]).toEqual([false, false]);
    host.keepHot([4, 5]);
    expect(staysDirty(host)).toEqual([4]);
  });

  it('are not durable while the log is ahead of a leg, and no FLUSH succeeds', () => {
    const host = start();
    host.disk.isAheadOfLeg = true;
    host.keepHot([2, 3]);
    host.ask(R.MARK_REGION, 9);
    const flushes = [host.later(R.FLUSH), host.later(R.FLUSH)];
    expect(flushes.map(({ errno }) => errno)).toEqual([Errno.EIO, Errno.EIO]);
    expect([host.disk.areHotMarksDurable, host.disk.hasFailedFlush]).toEqual([false, true]);
    expect(staysDirty(host)).toEqual([2, 9]);
  });

  it('stay dirty after that while the kernel has them marked', () => {
    const host = start();
    host.keepHot([2, 5]);
    host.ask(R.MARK_REGION, 3);
    host.keepHot();
    expect(staysDirty(host)).toEqual([3]);
  });

  it('are not released by a flush of the legs that began before they became hot', () => {
    const host = start();
    write(host, 2);
    host.auto = false;
    expect(staysDirty(host)).toEqual([2]);
    host.keepHot([2, 3]);
    host.auto = true;
    host.endLegFlush();
    expect(staysDirty(host)).toEqual([2]);
  });

  it('are durable only after a write that began after them, and ended well', () => {
    const host = start();
    host.auto = false;
    host.ask(R.MARK_REGION, 9);
    host.later(R.FLUSH);
    host.keepHot([2, 3]);
    host.endWrite();
    expect(host.disk.areHotMarksDurable).toBe(false);
    host.endWrite(5);
    expect([host.disk.areHotMarksDurable, host.disk.isSound]).toEqual([false, false]);
    host.later(R.FLUSH);
    host.endWrite();
    expect(host.disk.areHotMarksDurable).toBe(true);
    expect(host.cleanOnMedia()).not.toContain(2);
  });

  it('are kept by the next daemon until it knows which they are', () => {
    const host = start();
    host.keepHot([2, 4]);
    write(host, 9);
    expect(host.restart()).toBeNull();
    expect(staysDirty(host)).toEqual([2, 3, 9]);
    host.keepHot([3, 4]);
    expect(staysDirty(host)).toEqual([3]);
  });
});

it('direct_writes is refused without direct_reads', () => {
  expect(() => parseConstructor('16384 disk /dev/log 1024 direct_writes')).toThrow(/needs direct_reads/);
});
