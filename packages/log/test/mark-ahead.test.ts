import { RequestType } from '@dmlog/protocol';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { LazyClearOptions } from '../src/index.js';
import { resumed, TestHost } from './host.js';

const { MARK_REGION, CLEAR_REGION, FLUSH, SET_REGION_SYNC, POSTSUSPEND } = RequestType;
const REGIONS = 8192;
const REGION_BYTES = 4096;
const PERIOD_MS = 1000;

function mirror(aheadRegions = 512, more: Partial<LazyClearOptions> = {}): TestHost {
  const markAheadBytes = aheadRegions * REGION_BYTES;
  const lazyClear = { milliseconds: PERIOD_MS, regionsMax: 65_536, markAheadBytes, ...more };
  return resumed(new TestHost(`${REGIONS * 8} disk /dev/log 8 nosync`, { lazyClear, keeps: true }));
}

const range = (from: number, count: number): number[] => Array.from({ length: count }, (_, i) => from + i);

/** Writes the regions at once, as the kernel does. True if that waited for the log device. */
function write(host: TestHost, ...regions: number[]): boolean {
  const before = host.writes;
  host.ask(MARK_REGION, ...regions);
  expect(host.later(FLUSH).errno).toBe(0);
  const hasWaited = host.writes > before;
  host.ask(CLEAR_REGION, ...regions);
  return hasWaited;
}

/** Writes one region after the other, and returns those that waited. */
const waitsOf = (host: TestHost, regions: number[]): number[] => regions.filter((r) => write(host, r));

function dirtyOnMedia(host: TestHost): number[] {
  const clean = new Set(host.cleanOnMedia());
  return range(0, REGIONS).filter((region) => !clean.has(region));
}

function rest(host: TestHost): void {
  for (const period of range(1, 5)) host.tick(period * PERIOD_MS);
}

describe('first writes', () => {
  it('in sequence get windows that double up to a quarter of the limit', () => {
    expect(waitsOf(mirror(), range(0, 510))).toEqual([0, 1, 2, 19, 52, 117, 246, 375, 504]);
  });

  it('that come four at a time, newest first, are a sequence', () => {
    const host = mirror();
    expect(range(0, 16).filter((i) => write(host, ...range(4 * i, 4).reverse()))).toEqual([0, 1, 6, 15]);
  });

  it('of four writers get a window each, among scattered writes', () => {
    const host = mirror();
    const regions = range(0, 100).flatMap((i) => [i, 1000 + i, 2000 + i, 3000 + i, 4100 + 37 * i]);
    const waits = waitsOf(host, regions).filter((region) => region < 4000);
    expect(waits.map((region) => region % 1000)).toEqual([0, 1, 2, 19, 52].flatMap((r) => [r, r, r, r]));
  });

  it('that are scattered mark nothing else, however long each is', () => {
    const host = mirror();
    const writes = range(0, 100).map((i) => range(((i * 37) % 100) * 50, 1 + (i % 8)));
    for (const regions of writes) write(host, ...regions);
    expect(dirtyOnMedia(host)).toEqual(writes.flat().sort((a, b) => a - b));
  });

  it.each([
    ['a limit of 0', () => mirror(0)],
    ['no lazy clear', () => mirror(512, { milliseconds: 0 })],
  ])('each wait with %s', (_, make) => {
    expect(waitsOf(make(), range(0, 20))).toEqual(range(0, 20));
  });

  it('never leave more unwritten regions dirty than the limit', () => {
    const runs = fc.array(fc.tuple(fc.nat(REGIONS - 40), fc.nat(40)), { maxLength: 20 });
    const isBounded = fc.property(runs, fc.nat(60), (all, limit) => {
      const host = mirror(limit);
      const regions = all.flatMap(([from, count]) => range(from, count));
      waitsOf(host, regions);
      host.log.checkInvariants();
      expect(dirtyOnMedia(host).length).toBeLessThanOrEqual(new Set(regions).size + limit);
    });
    fc.assert(isBounded, { numRuns: 40 });
  });
});

describe('a window', () => {
  it('is released by lazy clear, but for a region that is being written', () => {
    const host = mirror();
    waitsOf(host, range(0, 3));
    expect(dirtyOnMedia(host)).toEqual(range(0, 19));
    host.ask(MARK_REGION, 3);
    rest(host);
    expect(dirtyOnMedia(host)).toEqual([3]);
  });

  it('is halved for a writer that did not use it in time', () => {
    const host = mirror();
    waitsOf(host, range(0, 5));
    rest(host);
    write(host, 5);
    expect(dirtyOnMedia(host)).toEqual(range(5, 1 + 8));
  });

  it('counts only once it is on the log device', () => {
    const host = mirror();
    waitsOf(host, range(0, 2));
    host.auto = false;
    host.later(FLUSH, 2);
    const ahead = host.later(FLUSH, 3);
    expect(ahead.errno).toBeNull();
    host.endWrite();
    expect(ahead.errno).toBe(0);
  });

  it('ends with its block of the image, and with the mirror', () => {
    const host = mirror();
    waitsOf(host, [...range(4090, 3), ...range(REGIONS - 5, 3)]);
    expect(dirtyOnMedia(host)).toEqual([...range(4090, 6), ...range(REGIONS - 5, 5)]);
  });

  it('leaves regions alone that are out of sync or being written', () => {
    const host = mirror();
    host.ask(SET_REGION_SYNC, 7, 0);
    host.later(FLUSH, 9);
    waitsOf(host, range(0, 3));
    expect(host.log.isInSync(7)).toBe(false);
    rest(host);
    expect(dirtyOnMedia(host)).toEqual([7, 9]);
  });

  it('is released at once by a suspend, also after a restart of the daemon', () => {
    const host = mirror();
    waitsOf(host, range(0, 3));
    expect(host.restart()).toBeNull();
    expect(host.later(POSTSUSPEND).errno).toBe(0);
    expect(dirtyOnMedia(host)).toEqual([]);
  });
});
