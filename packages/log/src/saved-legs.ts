/** What a machine remembers of a mirror outside of any log device, and how that overrules an image. */
import type { FoundLeg, ImageRecord, RecordedLeg, RecordedLegs } from './image-record.js';

/**
 * Without a stamp the mirror's log is in memory: the state file says which legs are stale, and every image is
 * outdated. With a stamp the log is on a device again, and only the image with that stamp knows the legs.
 */
export interface SavedLegs extends RecordedLegs {
  /** Of the last table. A mirror may get a new uuid at each start. */
  readonly uuid: string;
  /** The mirror's device-mapper name, if it was known. */
  readonly mirror?: string | undefined;
  readonly targetSectors?: number | undefined;
  /** The log device that the mirror goes on without, and since when, in seconds since 1970. */
  readonly failedLog?: { readonly device: string; readonly since: number } | undefined;
  readonly stamp?: number | undefined;
}

type PlacedLeg = FoundLeg & { readonly offsetSectors?: number };

/** What is known of a mirror whose state file is to be found. */
export interface MirrorKey {
  readonly uuid?: string | undefined;
  readonly mirror?: string | undefined;
  readonly devices: readonly PlacedLeg[];
}

/** Finds a mirror's state file by its uuid, else by a leg. For legs without identity the mirror's name must fit. */
export function findSavedLegs(
  all: readonly SavedLegs[],
  { uuid, mirror, devices }: MirrorKey,
): SavedLegs | null {
  const sharesLeg = (saved: SavedLegs): boolean =>
    saved.devices.some(
      (leg) =>
        (leg.identity !== null || (mirror !== undefined && saved.mirror === mirror)) &&
        devices.some(
          ({ identity, offsetSectors = 0 }) =>
            identity === leg.identity && offsetSectors === leg.offsetSectors,
        ),
    );
  return all.find((saved) => saved.uuid === uuid) ?? all.find(sharesLeg) ?? null;
}

/** Whether the mirror has been written without the image that has this record. */
export const isOutdated = (record: ImageRecord | null, { stamp }: SavedLegs): boolean =>
  stamp === undefined || record?.stamp !== stamp;

/** The legs of a state file, for `orderLegs`. A device that is certainly none of them counts as a new leg. */
export function withNewLegs(saved: RecordedLegs, devices: readonly PlacedLeg[]): RecordedLegs {
  const newLegs = devices
    .filter(({ identity }) => identity !== null && !saved.devices.some((leg) => leg.identity === identity))
    .map((leg): RecordedLeg => ({ offsetSectors: 0, name: '', ...leg, staleSince: 1, isNew: true }));
  return { ...saved, devices: [...saved.devices, ...newLegs] };
}
