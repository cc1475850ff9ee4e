import type { ServeParts } from '@dmlog/daemon';
import type { MapperDevice, OpenedStore } from '@dmlog/daemon/internal';
import type { Device } from './device.js';
import { BLOCKS, EMPTY, LEG_COUNT } from './legs.js';
import { REGION_SECTORS } from './parameters.js';
import { FAILURE, type StoreIo } from './store-io.js';
import type { SystemUser } from './system/system.js';

type Legs = OpenedStore['legs'];

/**
 * What a daemon sees of a mirror and its legs besides their flushes: device-mapper's number of events, which
 * disks they are, and what they hold.
 */
export function legViews(
  device: Device,
  { later, unsettled }: StoreIo,
): Pick<Legs, 'mirror' | 'writeCounters' | 'hidesFailures' | 'survey' | 'compare' | 'open'> {
  const { volume } = device;
  const { legs } = volume;
  const soon = <T>(look: () => T): Promise<T> =>
    new Promise((resolve) =>
      later(() => {
        unsettled();
        resolve(look());
      }),
    );
  const counter = (inFlight: () => number) => ({
    deviceNumber: device.name,
    inFlight: () => soon(inFlight),
    ended: () => soon(() => device.writesEnded),
  });
  return {
    mirror: (done, withLetters) =>
      later(() => {
        const hasFailedLeg =
          withLetters === 'always'
            ? showsFailure(device)
            : withLetters === true && showsHiddenFailure(device);
        unsettled();
        done(null, { name: device.name, events: device.kernel.events, hasFailedLeg });
      }),
    // The legs count their writes together.
    writeCounters: () =>
      soon(() => ({
        mirrors: [counter(() => device.kernel.writesInFlight)],
        legs: [counter(() => device.writesInFlight)],
      })),
    hidesFailures: () => !volume.parameters.handlesErrors,
    survey: () =>
      soon(() =>
        legs.identities.map((identity, leg) => ({
          deviceNumber: `8:${leg}`,
          offsetSectors: 0,
          identity,
          holdsWrites: volume.parameters.handlesErrors,
        })),
      ),
    open: () =>
      soon(() =>
        legs.identities.map((_, leg) => ({
          read: async (target, position) => {
            if (!(await soon(() => readRegion(volume, leg, target, position)))) throw FAILURE;
          },
          close: async () => {},
        })),
      ),
    // As compareLegs() judges pages of real disks; one lies in a region here.
    compare: (compared, { sectors, isHeadDirty }) =>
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
        return [...withData].some((leg) => compared[0]?.deviceNumber === `8:${leg}`)
          ? 'differ'
          : 'first-empty';
      }),
  };
}

const showsFailure = ({ kernel }: Device): boolean => /[DFS]/.test(kernel.live?.letters ?? '');
const showsHiddenFailure = (device: Device): boolean =>
  !device.volume.parameters.handlesErrors && showsFailure(device);

/** The letters of a mirror, by the uuid of its log. */
export const hidesFailedLeg =
  (devices: readonly Device[], user: SystemUser): ServeParts['hidesFailedLeg'] =>
  (uuid) =>
    user.later(() => devices.some((one) => one.volume.parameters.uuid === uuid && showsHiddenFailure(one)));

export function mirrorEvents(
  devices: readonly Device[],
  user: SystemUser,
  uuid: string,
): () => Promise<MapperDevice> {
  const device = devices.find(({ volume }) => volume.parameters.uuid === uuid) as Device;
  return () => user.later(() => ({ name: device.name, events: device.kernel.events }));
}

/** The legs of a mirror count their writes together, under the uuid of its log. */
export function legTraffic(devices: readonly Device[], user: SystemUser): ServeParts['legTraffic'] {
  const count = (key: 'writesInFlight' | 'writesEnded') => (uuid: string) =>
    user.later(() => devices.find(({ volume }) => volume.parameters.uuid === uuid)?.[key] ?? 0);
  return () => ({
    legsOf: (uuid) => user.later(() => [uuid]),
    writesInFlight: count('writesInFlight'),
    writesEnded: count('writesEnded'),
    wake: (uuid, _, sector, isNeeded) =>
      user.later(() => {
        const device = devices.find(({ volume }) => volume.parameters.uuid === uuid);
        if (isNeeded() && device?.kernel.live != null) device.submit(sector / REGION_SECTORS, false);
      }),
  });
}

/** Each block of the region stands in a sector of its own. False: the leg fails. */
function readRegion({ legs }: Device['volume'], leg: number, target: Uint8Array, position: number): boolean {
  const view = new DataView(target.fill(0).buffer, target.byteOffset);
  const first = (position / 512 / REGION_SECTORS) * BLOCKS;
  for (let i = 0; i < BLOCKS; i++) view.setFloat64(i * 512, legs.read(leg, first + i));
  return legs.failed[leg] !== true;
}
