import type { LegIo, LegPlace } from '@dmlog/block-device/internal';
import type { DiskLog } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { expect, it, onTestFinished, vi } from 'vitest';
import { areSourcesEqual } from '../src/resync/equal-sources.js';

const REGION_BYTES = 4096;
const LEGS = ['8:0', '8:16'].map((deviceNumber) => ({ name: deviceNumber, deviceNumber, offsetSectors: 0 }));

interface Faults {
  /** The second leg has other data there. */
  readonly differingRegion?: number;
  /** The first leg cannot read it. */
  readonly badRegion?: number;
  readonly failsReads?: boolean;
  readonly hangs?: boolean;
}

/** Of eight regions, 2 and 7 are dirty. Returns the verdict, and the legs that are still open. */
async function judge({
  differingRegion = -1,
  badRegion = -1,
  failsReads = false,
  hangs = false,
}: Faults): Promise<[boolean, number]> {
  const image = new Uint8Array(BITMAP_OFFSET + 512);
  image[BITMAP_OFFSET] = 0b0111_1011;
  const parameters = { regionCount: 8, regionSizeSectors: 8, targetSectors: 64 } as DiskLog['parameters'];
  let open = 0;
  const legAt = (place: LegPlace, at: number): LegIo => ({
    place,
    read: async (target, position) => {
      if (failsReads || (at === 0 && position === badRegion * REGION_BYTES)) throw new Error('EIO');
      target.fill(at === 1 && position === differingRegion * REGION_BYTES ? 1 : 0);
    },
    write: () => Promise.reject(new Error('a comparison writes nothing')),
    close: async () => void open--,
  });
  const areEqual = await areSourcesEqual({ image, parameters }, LEGS, async (places) => {
    if (hangs) await new Promise(() => {});
    open += places.length;
    return places.map(legAt);
  });
  return [areEqual, open];
}

it.each<[Faults, boolean]>([
  [{}, true],
  [{ differingRegion: 3 }, true],
  [{ differingRegion: 2 }, false],
  [{ differingRegion: 7 }, false],
  [{ badRegion: 2, differingRegion: 2 }, true],
  [{ badRegion: 2, differingRegion: 7 }, false],
  [{ failsReads: true }, false],
])('legs count as equal only if they work, and their dirty regions are: %j', async (faults, areEqual) => {
  expect(await judge(faults)).toEqual([areEqual, 0]);
});

it('a leg that hangs does not keep the table from beginning', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const judged = judge({ hangs: true });
  await vi.runAllTimersAsync();
  expect(await judged).toEqual([false, 0]);
});
