import type { OpenedStore } from '@dmlog/daemon/internal';
import type { Device } from './device.js';
import { BLOCKS, EMPTY, LEG_COUNT } from './legs.js';
import { REGION_SECTORS } from './parameters.js';
import type { StoreIo } from './store-io.js';

type Legs = OpenedStore['legs'];

/**
 * What a daemon sees of a mirror and its legs besides their flushes: device-mapper's number of events, which
 * disks they are, and what they hold.
 */
export function legViews(
  device: Device,
  { later, unsettled }: StoreIo,
): Pick<Legs, 'mirror' | 'survey' | 'compare'> {
  const { volume } = device;
  const { legs } = volume;
  const soon = <T>(look: () => T): Promise<T> =>
    new Promise((resolve) =>
      later(() => {
        unsettled();
        resolve(look());
      }),
    );
  return {
    mirror: (done) =>
      later(() => {
        unsettled();
        done(null, { name: device.name, events: device.kernel.events });
      }),
    survey: () =>
      soon(() =>
        legs.identities.map((identity, leg) => ({ deviceNumber: `8:${leg}`, offsetSectors: 0, identity })),
      ),
    // As compareLegs() judges pages of real disks; one lies in a region here.
    compare: (_, { sectors, isHeadDirty }) =>
      soon(() => {
        const withData = new Set<number>();
        let differ = false;
        for (const sector of sectors) {
          const first = (sector / REGION_SECTORS) * BLOCKS;
          const pages: string[] = [];
          for (let leg = 0; leg < LEG_COUNT; leg++) {
            const page = Array.from({ length: BLOCKS }, (_, i) => legs.read(leg, first + i));
            if (page.every((value) => value === EMPTY)) continue;
            withData.add(leg);
            pages.push(page.join());
          }
          if (sector > 0 || !isHeadDirty) differ ||= new Set(pages).size > 1;
        }
        if (differ) return 'differ';
        if (withData.size === 0 || withData.size === LEG_COUNT) return 'equal';
        return withData.has(0) ? 'differ' : 'first-empty';
      }),
  };
}
