import {
  BITMAP_OFFSET,
  type ImageSubject,
  isCleanIn,
  judgeRecord,
  type LogParameters,
  orderLegs,
  readImageRecord,
} from '@dmlog/log';
import { type LegComparison, PLACE_BYTES, type Places, subjectOf } from '../device/leg-survey.js';
import { SECTOR_BYTES } from '../device/sysfs.js';
import { doubtStaleFirst } from '../legs/start-plan.js';
import type { Legs } from './served.js';

/** Where the legs are compared: more would not be read in time on a disk that turns. */
const PLACES = 32;
/** Bytes of the bitmap that are looked through for each place. */
const SEARCH_BYTES = 4096;

/**
 * Checks that an image describes the mirror's present legs. Legs are matched by identity. Legs without one
 * are compared in regions that the log calls equal. Null if the legs are unknown. Rejects if they cannot be
 * examined.
 */
export async function checkImage(
  image: Uint8Array,
  parameters: LogParameters,
  uuid: string,
  legs: Legs,
  onCompared: (found: LegComparison) => void = () => {},
): Promise<ImageSubject | null> {
  const found = (await legs.survey?.(uuid)) ?? null;
  if (found === null) return null;
  const subject = subjectOf(found, readImageRecord(image));
  const { devices } = subject;
  // `sync` or `nosync` in the table overrules the image.
  const verdict =
    parameters.syncMode === 'default'
      ? judgeRecord(image, parameters, subject.legs)
      : { kind: 'same' as const };
  const order =
    parameters.syncMode === 'default' ? orderLegs(readImageRecord(image), devices, subject.boot) : null;
  if (order !== null && order.order?.[0] !== 0) return { ...subject, doubt: doubtStaleFirst(devices, order) };
  // Nothing is there to be compared with.
  if (devices.length === 1 && verdict.kind === 'unsure') return subject;
  if (verdict.kind === 'same' || (verdict.kind === 'other' && !verdict.isFirstLeg)) return subject;
  const held = (await legs.compare?.(found, placesToCompare(image, parameters))) ?? 'unknown';
  onCompared(held);
  if (verdict.kind === 'other') {
    const doubt = {
      reason: `the first leg, ${found[0]?.deviceNumber}, is another device`,
      copies: held === 'equal',
    };
    return { ...subject, doubt };
  }
  if (held === 'equal' || held === 'unknown') return subject;
  const isEmpty = held === 'first-empty';
  const reason = isEmpty
    ? `the first leg, ${found[0]?.deviceNumber}, is empty, and another one is not`
    : 'the legs differ where the log calls them equal';
  return { ...subject, doubt: { reason, copies: !isEmpty } };
}

/** The head of the mirror, and places all over it in regions that the image calls clean. */
export function placesToCompare(
  image: Uint8Array,
  { regionCount, regionSizeSectors, targetSectors }: LogParameters,
): Places {
  const placeSectors = PLACE_BYTES / SECTOR_BYTES;
  const perRegion = Math.floor(regionSizeSectors / placeSectors);
  const sectors = new Set([0]);
  for (let i = 0; i < PLACES && perRegion > 0; i++) {
    const region = nextClean(image, Math.floor((i * regionCount) / PLACES), regionCount);
    // Not always the same place in a region: data lie in patterns.
    const sector = region * regionSizeSectors + ((i * 7919) % perRegion) * placeSectors;
    if (region >= 0 && sector + placeSectors <= targetSectors) sectors.add(sector);
  }
  return { sectors: [...sectors], isHeadDirty: perRegion === 0 || !isCleanIn(image, 0) };
}

/** The next clean region at or after `from`, or −1 where none is near. */
function nextClean(image: Uint8Array, from: number, regionCount: number): number {
  const end = Math.min(regionCount, from + 8 * SEARCH_BYTES);
  for (let region = from; region < end; region++) {
    if (region % 8 === 0 && image[BITMAP_OFFSET + region / 8] === 0) region += 7;
    else if (isCleanIn(image, region)) return region;
  }
  return -1;
}
