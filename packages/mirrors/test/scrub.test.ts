import { RegionBitmap } from '@dmlog/bitmap';
import { describe, expect, it } from 'vitest';
import { type RegionState, type ScrubInit, type ScrubIo, scrub } from '../src/index.js';

const SECTOR = 512;
const REGIONS = 16;
const REGION_SECTORS = 64;
const INIT: ScrubInit = {
  lengthSectors: REGIONS * REGION_SECTORS - 3,
  regionSectors: REGION_SECTORS,
  legs: 2,
  bytesPerSecond: null,
};

/** A mirror in memory, whose clock only pauses move. */
class Mirror {
  readonly legs = [0, 1].map(() => new Uint8Array(REGIONS * REGION_SECTORS * SECTOR).fill(7));
  readonly states = new Map<number, RegionState>();
  readonly broken = new Set<string>();
  pauses = 0;
  nowMs = 0;
  isOver = false;
  /** What the mirror's user does between two looks. */
  meanwhile: () => void = () => {};

  write(leg: number, region: number, value: number, at = 5000): void {
    (this.legs[leg] as Uint8Array)[region * REGION_SECTORS * SECTOR + at] = value;
  }

  readonly io: ScrubIo = {
    read: async (leg, sector, sectors) => {
      const region = Math.floor(sector / REGION_SECTORS);
      const last = Math.floor((sector + sectors - 1) / REGION_SECTORS);
      for (let at = region; at <= last; at++) if (this.broken.has(`${leg}:${at}`)) return null;
      return (this.legs[leg] as Uint8Array).slice(sector * SECTOR, (sector + sectors) * SECTOR);
    },
    regionState: async (region) => this.states.get(region) ?? 'quiet',
    pause: async (milliseconds) => {
      this.pauses++;
      this.nowMs += milliseconds;
      this.meanwhile();
    },
    now: () => this.nowMs,
    isOver: () => this.isOver,
    onProgress: () => {},
  };

  async scrub(init: Partial<ScrubInit> = {}) {
    const report = await scrub({ ...INIT, ...init }, this.io);
    const regions = (bits: RegionBitmap) =>
      Array.from({ length: REGIONS }, (_, region) => region).filter((region) => bits.get(region));
    return {
      different: regions(report.different),
      outOfSync: regions(report.outOfSync),
      undecided: regions(report.undecided),
      unreadable: report.unreadable,
      isComplete: report.isComplete,
    };
  }
}

const NOTHING = { different: [], outOfSync: [], undecided: [], unreadable: [], isComplete: true };

describe('scrub', () => {
  it('finds the regions whose legs differ, the last and shorter one, too', async () => {
    const mirror = new Mirror();
    expect(await mirror.scrub()).toEqual(NOTHING);
    mirror.write(1, 3, 8);
    mirror.write(0, REGIONS - 1, 9, (REGION_SECTORS - 3) * SECTOR - 1);
    expect(await mirror.scrub()).toEqual({ ...NOTHING, different: [3, REGIONS - 1] });
    // Behind the mirror's end.
    mirror.write(0, REGIONS - 1, 7, (REGION_SECTORS - 3) * SECTOR - 1);
    mirror.write(0, REGIONS - 1, 9, (REGION_SECTORS - 3) * SECTOR);
    expect(await mirror.scrub()).toEqual({ ...NOTHING, different: [3] });
  });

  it('does not take a write for a difference that has reached one leg only', async () => {
    const mirror = new Mirror();
    mirror.write(0, 3, 8);
    mirror.states.set(3, 'written');
    mirror.meanwhile = () => mirror.write(1, 3, 8);
    expect(await mirror.scrub()).toEqual(NOTHING);
  });

  it('looks again at what is written all the time: a place that was equal once is no difference', async () => {
    const mirror = new Mirror();
    mirror.states.set(3, 'written');
    mirror.write(0, 3, 8, 0);
    let turn = 0;
    // At each look one of two blocks differs, never the same twice.
    mirror.meanwhile = () => {
      turn++;
      mirror.write(0, 3, turn % 2 === 0 ? 8 : 7, 0);
      mirror.write(0, 3, turn % 2 === 0 ? 7 : 8, 4096);
    };
    expect(await mirror.scrub()).toEqual(NOTHING);
  });

  it('finds a difference in a region that is written all the time, elsewhere', async () => {
    const mirror = new Mirror();
    mirror.states.set(3, 'written');
    mirror.write(1, 3, 8, 0);
    let value = 0;
    mirror.meanwhile = () => {
      value = (value + 1) % 200;
      mirror.write(0, 3, value, 4096);
      mirror.write(1, 3, value, 4096);
    };
    expect(await mirror.scrub()).toEqual({ ...NOTHING, different: [3] });
  });

  it('says where nobody can tell: the legs were never seen equal, nor twice the same', async () => {
    const mirror = new Mirror();
    mirror.states.set(3, 'written');
    mirror.write(1, 3, 8);
    let value = 0;
    mirror.meanwhile = () => {
      value = (value + 1) % 200;
      mirror.write(0, 3, value);
      mirror.write(1, 3, value + 1);
    };
    expect(await mirror.scrub()).toEqual({ ...NOTHING, undecided: [3] });
  });

  it('leaves to the log what that knows to be out of sync, also where it turns so meanwhile', async () => {
    const mirror = new Mirror();
    mirror.write(1, 3, 8);
    mirror.write(1, 5, 8);
    mirror.states.set(3, 'out-of-sync');
    mirror.states.set(5, 'written');
    mirror.meanwhile = () => mirror.states.set(5, 'out-of-sync');
    expect(await mirror.scrub()).toEqual({ ...NOTHING, outOfSync: [3, 5] });
  });

  it('calls a region mendable only if one leg reads all of it, and the others agree where they can be read', async () => {
    const mirror = new Mirror();
    const bad = [
      [1, 2],
      [0, 3],
      [0, 5],
      [1, 5],
      [1, 7],
    ].map(([leg, region = 0]) => ({ leg, at: region * REGION_SECTORS + 40 }));
    mirror.write(1, 7, 9);
    const read: ScrubIo['read'] = async (leg, sector, sectors) =>
      bad.some((one) => one.leg === leg && one.at >= sector && one.at < sector + sectors)
        ? null
        : mirror.io.read(leg, sector, sectors);
    const { different, mendable } = await scrub(INIT, { ...mirror.io, read });
    expect(different.count).toBe(4);
    const sources = [...mendable].map(([leg, regions]) => [leg, regions.count, regions.nextOne(0)]);
    expect(sources.sort()).toEqual([
      [0, 1, 2],
      [1, 1, 3],
    ]);
  });

  it('starts at the region of a sector, and never reports progress past a difference', async () => {
    const mirror = new Mirror();
    for (const region of [1, 9]) mirror.write(1, region, 9);
    const places: number[] = [];
    const io = { ...mirror.io, onProgress: (_: number, equalUntil: number) => places.push(equalUntil) };
    const { different } = await scrub({ ...INIT, fromSector: 3 * REGION_SECTORS + 5 }, io);
    expect([different.count, different.nextOne(0), places.at(-1)]).toEqual([1, 9, 9 * REGION_SECTORS]);
  });

  it('names the leg that cannot be read', async () => {
    const mirror = new Mirror();
    mirror.broken.add('1:4');
    expect(await mirror.scrub()).toEqual({ ...NOTHING, different: [4], unreadable: [1] });
  });

  it('reads no faster than it may, and only the regions that were chosen', async () => {
    const mirror = new Mirror();
    mirror.write(1, 3, 8);
    mirror.write(1, 9, 8);
    const regions = new RegionBitmap(REGIONS);
    for (const region of [2, 9]) regions.set(region);
    const report = await mirror.scrub({ regions, bytesPerSecond: REGION_SECTORS * SECTOR });
    expect(report).toEqual({ ...NOTHING, different: [9] });
    // Two regions at one a second, and one more look.
    expect(mirror.nowMs).toBe(2500);
  });

  it('can be interrupted, and calls nothing different then that it saw once', async () => {
    const mirror = new Mirror();
    mirror.write(1, 3, 8);
    mirror.meanwhile = () => {
      mirror.isOver = true;
    };
    expect(await mirror.scrub()).toEqual({ ...NOTHING, undecided: [3], isComplete: false });
  });
});
