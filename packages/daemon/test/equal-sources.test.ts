import type { LegIo, LegPlace } from '@dmlog/block-device/internal';
import type { DiskLog } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { expect, it, onTestFinished, vi } from 'vitest';
import { findEqualSources } from '../src/resync/equal-sources.js';

const REGION_BYTES = 4096;
const LEGS: LegPlace[] = ['8:0', '8:16', '8:32'].map((deviceNumber) => ({
  name: deviceNumber,
  deviceNumber,
  offsetSectors: 0,
}));

interface Faults {
  /** The second leg has other data there. */
  readonly differingRegion?: number;
  /** The first leg cannot read it. */
  readonly badRegion?: number;
  /** The place of a leg that fails all reads. */
  readonly deadLeg?: number;
  readonly legCount?: number;
  readonly hangs?: boolean;
}

/** Of eight regions, 2 and 7 are dirty. Returns the places of the equal legs, and the legs that are still open. */
async function judge({
  differingRegion = -1,
  badRegion = -1,
  deadLeg = -1,
  legCount = 2,
  hangs = false,
}: Faults): Promise<[number[], number]> {
  const image = new Uint8Array(BITMAP_OFFSET + 512);
  image[BITMAP_OFFSET] = 0b0111_1011;
  const parameters = { regionCount: 8, regionSizeSectors: 8, targetSectors: 64 } as DiskLog['parameters'];
  let open = 0;
  const legAt = (place: LegPlace, at: number): LegIo => ({
    place,
    read: async (target, position) => {
      if (at === deadLeg || (at === 0 && position === badRegion * REGION_BYTES)) throw new Error('EIO');
      target.fill(at === 1 && position === differingRegion * REGION_BYTES ? 1 : 0);
    },
    write: () => Promise.reject(new Error('a comparison writes nothing')),
    close: async () => void open--,
  });
  const equal = await findEqualSources({ image, parameters }, LEGS.slice(0, legCount), async (places) => {
    if (hangs) await new Promise(() => {});
    open += places.length;
    return places.map((place) => legAt(place, LEGS.indexOf(place)));
  });
  return [equal.map((place) => LEGS.indexOf(place)), open];
}

it.each<[Faults, number[]]>([
  [{}, [0, 1]],
  [{ differingRegion: 3 }, [0, 1]],
  [{ differingRegion: 2 }, []],
  [{ differingRegion: 7 }, []],
  [{ badRegion: 2, differingRegion: 2 }, [0, 1]],
  [{ badRegion: 2, differingRegion: 7 }, []],
  [{ deadLeg: 1 }, []],
  [{ legCount: 3 }, [0, 1, 2]],
  [{ legCount: 3, differingRegion: 2 }, [0, 2]],
  [{ legCount: 3, deadLeg: 2 }, [0, 1]],
  [{ legCount: 3, deadLeg: 0 }, []],
  [{ legCount: 3, badRegion: 2, differingRegion: 2 }, []],
])('legs count as equal only if they work, and their dirty regions are: %j', async (faults, equal) => {
  expect(await judge(faults)).toEqual([equal, 0]);
});

it('a leg that hangs does not keep the table from beginning', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const judged = judge({ hangs: true });
  // Not all timers: another file of this process may have left a loop that polls.
  await vi.advanceTimersByTimeAsync(3000);
  expect(await judged).toEqual([[], 0]);
});
