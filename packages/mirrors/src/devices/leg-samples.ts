/** Reads two legs in regions that the log calls clean. The mirror may be live, also on other nodes. */

import { RegionBitmap } from '@dmlog/bitmap';
import { type LegReader, openLeg } from '@dmlog/block-device/internal';
import { type ImageRecord, imageBytes } from '@dmlog/log';
import { adoptBits, toPlainImage } from '@dmlog/log/internal';
import { openDevice } from './image-source.js';

/** Bytes that two legs hold in one place which the log calls clean. */
export interface Sample {
  readonly region: number;
  readonly reference: Uint8Array;
  readonly leg: Uint8Array;
}

/** This many samples are spread over the mirror, and as many lie at its start, where most data begins. */
const PLACES = 32;
const PLACE_SECTORS = 128;

/** Devices are given as `major:minor`. Places that cannot be read are left out. */
export async function sampleLegs(
  log: string,
  record: ImageRecord,
  reference: string,
  leg: string,
): Promise<Sample[]> {
  const readers: LegReader[] = [];
  const samples: Sample[] = [];
  try {
    for (const number of [reference, leg]) readers.push(await openLeg({ number, offsetSectors: 0 }));
    for (const region of placesIn(await cleanRegions(log, record))) {
      const sector = region * record.regionSizeSectors;
      const sectors = Math.min(PLACE_SECTORS, record.regionSizeSectors, record.targetSectors - sector);
      const [own, other] = await Promise.all(readers.map((reader) => reader.read(sector, sectors)));
      if (own != null && other != null)
        samples.push({ region, reference: Uint8Array.from(own), leg: Uint8Array.from(other) });
    }
  } finally {
    await Promise.allSettled(readers.map((reader) => reader.close()));
  }
  // A region is dirty on the log device before it is written.
  const stillClean = await cleanRegions(log, record);
  return samples.filter(({ region }) => stillClean.get(region));
}

function placesIn(clean: RegionBitmap): number[] {
  const places = new Set<number>();
  const add = (from: number): number => {
    const region = from >= 0 && from < clean.regionCount ? clean.nextOne(from) : -1;
    if (region >= 0) places.add(region);
    return region < 0 ? -1 : region + 1;
  };
  for (let i = 0, next = 0; i < PLACES; i++) {
    next = add(next);
    add(Math.floor((i * clean.regionCount) / PLACES));
  }
  return [...places].sort((a, b) => a - b);
}

/** None, if the bitmap cannot be read. */
async function cleanRegions(log: string, { regionCount }: ImageRecord): Promise<RegionBitmap> {
  const source = await openDevice(log);
  try {
    const image = await source.read(imageBytes(regionCount, source.blockBytes)).catch(() => null);
    const clean = new RegionBitmap(regionCount);
    if (image === null) return clean;
    toPlainImage(image);
    adoptBits(image, regionCount, 'default', clean);
    return clean;
  } finally {
    await source.close();
  }
}
