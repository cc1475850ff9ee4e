import { SECTOR_BYTES } from '@dmlog/base';
import {
  currentBoot,
  type LegComparison,
  PLACE_BYTES,
  type Places,
  type SurveyedLeg,
  subjectOf,
} from '@dmlog/block-device/internal';
import { doubtStaleFirst } from '@dmlog/legs/internal';
import { isCleanIn, judgeHeader, type LogParameters, readHeader, readImageRecord } from '@dmlog/log';
import {
  BITMAP_OFFSET,
  type ImageDoubt,
  type ImageSubject,
  isComplete,
  judgeRecord,
  orderLegs,
  recordFault,
  tableInBoot,
} from '@dmlog/log/internal';
import type { Legs } from '../devices/opened-store.js';

/** The number of places at which legs are compared. A rotating disk would not read more in time. */
const PLACES = 32;
/** Bytes of the bitmap that are searched for each place. */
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
  const fault = parameters.syncMode === 'default' ? recordFault(image) : null;
  if (fault !== null) return { ...subject, doubt: { reason: fault, copies: false, rightFirst: null } };
  const verdict =
    parameters.syncMode === 'default'
      ? judgeRecord(image, parameters, subject.legs)
      : { kind: 'same' as const };
  const order =
    parameters.syncMode === 'default' ? orderLegs(readImageRecord(image), devices, subject.boot) : null;
  if (order !== null && order.order?.[0] !== 0)
    return { ...subject, doubt: doubtStaleFirst(devices, order, readImageRecord(image)) };
  // A single leg cannot be compared with anything.
  if (devices.length === 1 && verdict.kind === 'unsure') return subject;
  if (verdict.kind === 'same') {
    const doubt = await doubtIdentities(image, parameters, found, legs);
    const isOfStaleLegs = doubt?.copies === true && (await areCompleteEqual(image, parameters, found, legs));
    return { ...subject, doubt: isOfStaleLegs ? { ...doubt, isOfStaleLegs } : doubt };
  }
  if (verdict.kind === 'other' && !verdict.isFirstLeg) return subject;
  const held = (await legs.compare?.(found, placesToCompare(image, parameters))) ?? 'unknown';
  onCompared(held);
  if (verdict.kind === 'other') {
    const doubt = {
      reason: `the first leg, ${found[0]?.deviceNumber}, is another device`,
      copies: held === 'equal',
    };
    return { ...subject, doubt };
  }
  return { ...subject, doubt: doubtOf(held, found) };
}

function doubtOf(held: LegComparison, [first]: readonly SurveyedLeg[]): ImageDoubt | null {
  if (held === 'equal' || held === 'unknown') return null;
  if (held !== 'first-empty')
    return { reason: 'the legs differ where the log calls them equal', copies: true };
  return { reason: `the first leg, ${first?.deviceNumber}, is empty, and another one is not`, copies: false };
}

/**
 * Another disk can have the identity of a leg. So legs are compared unless the last table had these very
 * devices. The image is not trusted if a leg is empty, or if a leg that was missing differs. Other
 * differences are left to scrub: nothing shows which leg is right.
 */
async function doubtIdentities(
  image: Uint8Array,
  parameters: LogParameters,
  found: readonly SurveyedLeg[],
  legs: Legs,
): Promise<ImageDoubt | null> {
  const isNewLog = parameters.syncMode !== 'default' || judgeHeader(readHeader(image)).kind === 'blank';
  if (isNewLog || legs.compare === undefined) return null;
  const record = readImageRecord(image);
  const had = tableInBoot(record, currentBoot());
  const real = found.filter(({ isStandIn }) => isStandIn !== true);
  const wasThere = ({ deviceNumber, sequence }: SurveyedLeg): boolean =>
    had.some((leg) => leg.deviceNumber === deviceNumber && leg.sequence === sequence);
  if (real.length < 2 || real.every(wasThere)) return null;
  const places = placesToCompare(image, parameters);
  const held = await legs.compare(real, places);
  // An image without a record may have begun with `nosync`.
  const wasCopied = record?.madeByNosync === false;
  const clean = { sectors: places.sectors.slice(places.isHeadDirty ? 1 : 0), isHeadDirty: false };
  if (held === 'differ') {
    const missing = record?.legs.slice(record.inTable) ?? [];
    const returns = missing.some((id) => real.some(({ identity }) => identity === id));
    if (returns && wasCopied) return doubtOf(held, real);
    for (const other of real.slice(1)) {
      // A rebuild may not have reached the head yet.
      const isStale = record?.devices.some((leg) => leg.identity === other.identity && !isComplete(leg));
      const found = await legs.compare([other, real[0] as SurveyedLeg], isStale === true ? clean : places);
      if (found === 'first-empty') return doubtOf(held, real);
    }
    return null;
  }
  if (held !== 'first-empty') return null;
  // The first write of a new mirror may have reached the other legs only.
  return wasCopied && (await legs.compare(real, clean)) === held ? doubtOf(held, real) : null;
}

/** Whether the table has several legs that the record calls complete, and a comparison finds those equal. */
async function areCompleteEqual(
  image: Uint8Array,
  parameters: LogParameters,
  found: readonly SurveyedLeg[],
  legs: Legs,
): Promise<boolean> {
  const identities = (readImageRecord(image)?.devices ?? []).filter(isComplete).map((leg) => leg.identity);
  const complete = found.filter((leg) => leg.isStandIn !== true && identities.includes(leg.identity));
  if (complete.length < 2) return false;
  return (await legs.compare?.(complete, placesToCompare(image, parameters))) === 'equal';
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
    // The place within the region varies, because data is laid out in patterns.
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
