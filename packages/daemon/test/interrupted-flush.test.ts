import { RegionBitmap } from '@dmlog/bitmap';
import type { LogParameters } from '@dmlog/log';
import { expect, it } from 'vitest';
import type { Legs } from '../src/devices/opened-store.js';
import { InterruptedFlush } from '../src/logs/interrupted-flush.js';
import { Leg, PAGES } from './helpers/paged-legs.js';

it('compares a leased region once its copy has ended, before the group knows that', async () => {
  const copied: number[] = [];
  const [inSync, clean] = [new RegionBitmap(PAGES), new RegionBitmap(PAGES)];
  const interrupted = new InterruptedFlush({
    uuid: 'm',
    parameters: { regionSizeSectors: 8, targetSectors: 8 * PAGES } as LogParameters,
    kept: { isFlushUnconfirmed: true },
    regions: () => ({ inSync, clean, leased: [3], copied }),
  });
  const legs = { open: async () => [new Leg('a', 1), new Leg('b', 2)] } as unknown as Legs;
  expect([await interrupted.compare(legs), interrupted.isDue]).toEqual([null, true]);
  copied.push(3);
  expect((await interrupted.compare(legs))?.message).toMatch(/differ in sector 24$/);
});
