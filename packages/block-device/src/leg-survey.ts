/** Which devices the legs of a mirror are, and whether they hold the same. */

import { SECTOR_BYTES, withTimeout } from '@dmlog/base';
import { legsIn, parseMirrorLine } from '@dmlog/device-mapper';
import { acknowledgesWithout } from '@dmlog/device-mapper/internal';
import type { FoundLeg, RecordedLegs } from '@dmlog/log';
import type { ImageSubject, LegIdentity } from '@dmlog/log/internal';
import { alignedBuffer } from './aligned.js';
import { closeDescriptor, O, openDescriptor, readDescriptor } from './descriptor.js';
import { currentBoot, findLeg, type NamedLeg } from './leg-identity.js';
import { isNotInSysfs, nodePathsOf, SYSTEM_ROOTS, type SystemRoots } from './sysfs.js';

export interface SurveyedLeg extends Partial<NamedLeg> {
  /** `major:minor` */
  readonly deviceNumber: string;
  /** Whether the kernel holds writes that this leg fails, until another table is there. Absent: it does. */
  readonly holdsWrites?: boolean;
  /** The disk was pulled. It fails all I/O, and nothing is known of it but its number. */
  readonly isPulled?: boolean;
  /** Where the mirror begins on it. */
  readonly offsetSectors: number;
  readonly identity: LegIdentity;
}

/**
 * `differ`: the legs hold different data, or one is empty. `first-empty`: the first leg is empty, and another
 * is not. `unknown`: the legs could not be read.
 *
 * Zeros on one leg where another has data are no difference as long as both have data elsewhere. Discarded
 * blocks (fstrim) read differently from disk to disk.
 */
export type LegComparison = 'equal' | 'differ' | 'first-empty' | 'unknown';

/** The mirror waits for the comparison. It stops after this time, provided that a few places were read. */
export const COMPARE_MS = 100;
const PLACES_MIN = 4;
/** How long the comparison waits for a leg that does not answer. */
export const COMPARE_MS_MAX = 1000;
/** As much is read at each place: a page, which direct I/O accepts on every disk. */
export const PLACE_BYTES = 4096;

/** `lines`: of a device's table. Null where no mirror in it has a log of this uuid. */
export async function surveyLegs(
  lines: readonly string[],
  uuid: string,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<SurveyedLeg[] | null> {
  const line = lines.find((text) => parseMirrorLine(text)?.log.uuid === uuid) ?? '';
  const legs = await surveyLine(line, (deviceNumber) => findLeg(deviceNumber, roots));
  return legs.length === 0 ? null : legs;
}

/** The legs of a mirror's line, in its order; none for another target's. */
export function surveyLine(
  line: string,
  probe: (deviceNumber: string) => Promise<NamedLeg>,
): Promise<SurveyedLeg[]> {
  const mirror = parseMirrorLine(line);
  const holdsWrites = mirror !== null && !acknowledgesWithout(mirror);
  const legs = legsIn(line).map(async ({ device, offsetSectors }) => ({
    ...(await probe(device).catch(asPulled)),
    holdsWrites,
    deviceNumber: device,
    offsetSectors,
  }));
  return Promise.all(legs);
}

/** For a failed probe of a leg. Throws the error again, unless the leg has left sysfs. */
function asPulled(error: unknown): Pick<SurveyedLeg, 'identity' | 'isPulled'> {
  if (!isNotInSysfs(error)) throw error;
  return { identity: null, isPulled: true };
}

/**
 * Takes each pulled disk for a recorded leg that is not there otherwise, so that the daemon probes for that
 * leg. Nothing is read from a pulled disk, or copied to it. But the first leg of a table counts as complete,
 * so a stale leg is never taken for that. Nor is a leg that the record has under another device of this table.
 */
function withPulledNamed(found: readonly SurveyedLeg[], before: RecordedLegs | null): SurveyedLeg[] {
  const keyOf = (leg: Omit<FoundLeg, 'sequence'>): string | null => leg.identity ?? leg.deviceNumber;
  const present = found.filter(({ isPulled }) => isPulled !== true).map(keyOf);
  let absent = (before?.devices ?? []).filter((leg) => !present.includes(keyOf(leg)));
  const pulled = found
    .slice(1)
    .flatMap(({ isPulled, deviceNumber }) => (isPulled === true ? deviceNumber : []));
  const isElsewhere = ({ deviceNumber }: FoundLeg): boolean =>
    before?.boot === currentBoot() && pulled.includes(deviceNumber ?? '');
  return found.map((leg, i) => {
    if (leg.isPulled !== true) return leg;
    const possible = absent.filter((one) => i > 0 || (one.staleSince === null && !isElsewhere(one)));
    const known = possible.find(({ deviceNumber }) => deviceNumber === leg.deviceNumber) ?? possible[0];
    absent = absent.filter((other) => other !== known);
    return known ? { ...leg, identity: known.identity, sequence: known.sequence, name: known.name } : leg;
  });
}

/** The mirror that has these legs now. `before`: what was recorded of its legs. */
export function subjectOf(
  found: readonly SurveyedLeg[],
  before: RecordedLegs | null,
): ImageSubject & Required<Pick<ImageSubject, 'devices' | 'boot'>> {
  // A clustered mirror names a leg twice in the place of a missing one.
  const firstOf = ({ deviceNumber, offsetSectors }: SurveyedLeg) =>
    found.find((leg) => leg.deviceNumber === deviceNumber && leg.offsetSectors === offsetSectors);
  const real = found.filter((leg) => leg.isStandIn !== true && firstOf(leg) === leg);
  const devices = withPulledNamed(real, before).map(
    ({ identity, deviceNumber, offsetSectors, sequence = null, name = '' }) => ({
      identity,
      deviceNumber,
      offsetSectors,
      sequence,
      name,
    }),
  );
  return {
    legs: devices.map(({ identity }) => identity),
    devices,
    hasStandIn: devices.length < found.length,
    ...(found.some(({ holdsWrites }) => holdsWrites === false) && { hidesFailures: true }),
    boot: currentBoot(),
    now: Math.floor(Date.now() / 1000),
    doubt: null,
  };
}

/** Where legs are compared. */
export interface Places {
  /** Sectors of the mirror; the first is 0, where file systems and labels have their head. */
  readonly sectors: readonly number[];
  /** The log does not call the head clean: it may differ a little, and shows only whether a leg is empty. */
  readonly isHeadDirty: boolean;
}

/**
 * Reads the legs past the page cache, in as many places as {@link COMPARE_MS} allows. Never rejects. Reads
 * that end later are ignored.
 */
export async function compareLegs(
  legs: readonly Pick<SurveyedLeg, 'deviceNumber' | 'offsetSectors'>[],
  places: Places,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<LegComparison> {
  const tally: Tally = { compared: 0, differ: false, withData: new Set(), isOver: false };
  const work = readPlaces(legs, places, roots, tally).catch(() => {
    tally.compared = 0;
  });
  await withTimeout(work, COMPARE_MS_MAX);
  tally.isOver = true;
  if (tally.compared === 0) return 'unknown';
  if (tally.differ) return 'differ';
  if (tally.withData.size === 0 || tally.withData.size === legs.length) return 'equal';
  return tally.withData.has(0) ? 'differ' : 'first-empty';
}

interface Tally {
  /** The number of places. */
  compared: number;
  /** Two legs have data in one place, and not the same. */
  differ: boolean;
  /** Legs that are not all zeros, by their place in the table. */
  readonly withData: Set<number>;
  isOver: boolean;
}

async function readPlaces(
  legs: readonly Pick<SurveyedLeg, 'deviceNumber' | 'offsetSectors'>[],
  places: Places,
  roots: SystemRoots,
  tally: Tally,
): Promise<void> {
  const fds: number[] = [];
  try {
    for (const { deviceNumber } of legs) {
      const [path] = await nodePathsOf(deviceNumber, roots);
      fds.push(await openDescriptor(path as string, O.O_RDONLY | O.O_DIRECT | O.O_NONBLOCK));
    }
    const blocks = legs.map(() => alignedBuffer(PLACE_BYTES));
    const began = performance.now();
    for (const place of places.sectors) {
      if (tally.isOver || (tally.compared >= PLACES_MIN && performance.now() - began > COMPARE_MS)) return;
      const reads = legs.map(({ offsetSectors }, i) =>
        readDescriptor(
          fds[i] as number,
          blocks[i] as Uint8Array,
          0,
          PLACE_BYTES,
          (offsetSectors + place) * SECTOR_BYTES,
        ),
      );
      // All end before the descriptors are closed.
      const counts = (await Promise.allSettled(reads)).map((read) =>
        read.status === 'fulfilled' ? read.value : 0,
      );
      if (tally.isOver || counts.some((count) => count !== PLACE_BYTES)) continue;
      tally.compared++;
      const filled = blocks.filter((block, i) => {
        const hasData = block.some((byte) => byte !== 0);
        if (hasData) tally.withData.add(i);
        return hasData;
      });
      if (place === 0 && places.isHeadDirty) continue;
      tally.differ ||= filled.some((block) => Buffer.compare(filled[0] as Uint8Array, block) !== 0);
    }
  } finally {
    await Promise.allSettled(fds.map((fd) => closeDescriptor(fd)));
  }
}
