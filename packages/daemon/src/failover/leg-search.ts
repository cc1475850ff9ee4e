import { isOwnFault } from '@dmlog/base';
import {
  canRead,
  findLeg,
  findReadable,
  flushDevices,
  isSameDisk,
  isUsable,
  type LegReturn,
  type NamedLeg,
  whyNotLeg,
} from '@dmlog/block-device/internal';
import type { RecordedLeg } from '@dmlog/log';
import type { LabelledLegs } from '../devices/opened-store.js';
import { passesFlush } from './leg-probe.js';

/** Finds legs, and tests them. */
export interface LegSearch {
  /**
   * The number that the leg's device has now; null: it is not there, or does not work. Nothing is written to a
   * device that `isLeg` rejects.
   */
  readonly find: (
    leg: RecordedLeg,
    boot: string | null,
    isLeg?: (deviceNumber: string) => Promise<boolean>,
  ) => Promise<string | null>;
  /**
   * Like {@link find}, for a leg that only has to be readable, and that direct reads may hold open. Default:
   * `find`.
   */
  readonly locate?: (leg: RecordedLeg, boot: string | null) => Promise<string | null>;
  /** Why a disk does not hold the mirror's data, or null. Absent: its identity is trusted. */
  readonly whyNotLeg?: (subject: LegReturn) => Promise<string | null>;
  /** Probes a device for its identity and name. */
  readonly look: (deviceNumber: string) => Promise<NamedLeg>;
  /** Whether the leg fails a flush, or cannot be read. Absent: it is assumed to work. Otherwise as `passesFlush`. */
  readonly fails?: (leg: RecordedLeg, onLostCache?: () => void) => Promise<boolean>;
  /** Whether a disk that was found by its label takes writes. Default: the device is tested. */
  readonly isUsable?: typeof isUsable;
  /** Flushes the caches of these devices. */
  readonly flush: (legs: readonly RecordedLeg[]) => Promise<void>;
}

export const SEARCH: LegSearch = {
  look: findLeg,
  flush: flushDevices,
  fails: isFailing,
  whyNotLeg,
  locate: findReadable,
  find: usable(findReadable),
};

/** A fault of this process, such as a lack of descriptors, is not held against the leg. */
async function isFailing(leg: RecordedLeg, onLostCache?: () => void): Promise<boolean> {
  const flush: LegSearch['flush'] = (legs) =>
    flushDevices(legs).catch((error: unknown) => (isOwnFault(error) ? undefined : Promise.reject(error)));
  const passed = await Promise.all([
    passesFlush(leg, flush, onLostCache),
    canRead(leg.deviceNumber ?? '', leg.offsetSectors).catch(isOwnFault),
  ]);
  return passed.includes(false);
}

/** Narrows `locate` to devices that take writes. */
function usable(
  locate: (leg: RecordedLeg, boot: string | null) => Promise<string | null>,
  takesWrites = isUsable,
): LegSearch['find'] {
  return async (leg, boot, isLeg) => {
    const found = await locate(leg, boot);
    if (found === null || (await isLeg?.(found)) === false) return null;
    return (await takesWrites(found, leg.offsetSectors)) ? found : null;
  };
}

/** Makes `search` identify legs by their labels, if the mirror has labels. */
export const byLabels = (search: LegSearch, labelled: LabelledLegs | undefined): LegSearch =>
  labelled === undefined
    ? search
    : {
        ...search,
        look: labelled.look,
        whyNotLeg: labelled.whyNotLeg,
        locate: labelled.find,
        find: usable(labelled.find, search.isUsable),
      };

/** A disk as it was found. `sequence` null: it is known by its identity alone. */
type FoundDisk = Pick<RecordedLeg, 'deviceNumber' | 'identity' | 'sequence' | 'name'>;

/**
 * Rejects unless these device numbers still lead to the disks that were found under them. The number of a pulled
 * disk goes to the next disk, unless a table holds it. So call this after the load, and before the resume.
 */
export async function requireSameDisks(look: LegSearch['look'], disks: readonly FoundDisk[]): Promise<void> {
  for (const disk of disks) {
    const { deviceNumber, name } = disk;
    if (!isSameDisk(disk, await look(deviceNumber ?? '').catch(() => null)))
      throw new Error(`leg ${name} was no longer device ${deviceNumber} when the table was loaded`);
  }
}
