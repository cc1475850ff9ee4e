import { RegionBitmap } from '@dmlog/bitmap';
import type { Connection } from '@dmlog/control';
import { expect, it } from 'vitest';
import type { MirrorEnvironment } from '../src/environment/environment.js';
import { copyFrom, type ScrubbedMirror } from '../src/scrub/repair.js';

it('a repair ends if its only target fails during the copy', async () => {
  const log = { uuid: 'U', state: 'live', regionCount: 4, inSyncCount: 4, legs: [] as object[] };
  const connection = {
    status: async () => ({ status: { changesLegs: true, logs: [log] } }),
    request: async (method: string) => {
      if (method !== 'distrust') return;
      log.inSyncCount = 3;
      log.legs = [
        { name: 'a', state: 'complete' },
        { name: 'b', state: 'missing', staleSince: new Date().toISOString() },
      ];
    },
  };
  const regions = new RegionBitmap(4);
  regions.set(2);
  const repair = copyFrom(
    '8:0',
    { name: 'm', uuid: 'U', labelled: {} } as ScrubbedMirror,
    regions,
    connection as unknown as Connection,
    { signal: AbortSignal.timeout(3000) } as MirrorEnvironment,
  );
  await expect(repair).rejects.toThrow('leg b has failed, so no leg is left to copy to');
});
