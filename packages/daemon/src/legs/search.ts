import type { RecordedLeg } from '@dmlog/log';
import { findLeg, type NamedLeg } from '../device/found-legs.js';
import { findMissing, flushDevices, isUsable } from '../device/missing-legs.js';

/** Finds legs and tries them. */
export interface LegSearch {
  /** The number that the leg's device has now; null: it is not there, or does not work. */
  readonly find: (leg: RecordedLeg, boot: string | null) => Promise<string | null>;
  /** What there is to know of a device. */
  readonly look: (deviceNumber: string) => Promise<NamedLeg>;
  /** Empties the caches of these devices. */
  readonly flush: (legs: readonly RecordedLeg[]) => Promise<void>;
}

export const SEARCH: LegSearch = {
  look: findLeg,
  flush: flushDevices,
  find: async (leg, boot) => {
    const found = await findMissing(leg, boot);
    return found !== null && (await isUsable(found, leg.offsetSectors)) ? found : null;
  },
};
