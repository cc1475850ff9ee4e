/** What local and clustered logs share in their answers to a read path. Pure. */

import { SECTOR_BYTES } from '@dmlog/base';
import type { LegPlace, Range } from '@dmlog/block-device/internal';
import type { DirtyLog, RecordedLegs } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';
import type { ReadVerdict } from '../requests/served.js';

export const unsure = (why: string): ReadVerdict => ({ kind: 'unsure', why });

/** The verdict for a valid record. `doubt` says why a second leg may miss writes all the same, or is null. */
export function verdictOf({ devices, inTable }: RecordedLegs, doubt: string | null): ReadVerdict {
  const complete = devices.slice(0, inTable).filter(isComplete);
  const legs = complete.flatMap(({ deviceNumber, name, offsetSectors }) =>
    deviceNumber === null ? [] : { deviceNumber, name: name || deviceNumber, offsetSectors },
  );
  if (legs.length === 0 || legs.length < complete.length) return unsure('its legs are not known yet');
  return legs.length > 1 && doubt !== null ? unsure(doubt) : { kind: 'legs', legs };
}

/**
 * The verdict after a failure, for a table whose writes still go to all legs (rule: no read beside an uncopied write). A leg that
 * has failed may have lost its cache, so it is read only if all have.
 */
export function survivorsOf(recorded: RecordedLegs, failed: readonly string[]): ReadVerdict {
  const verdict = verdictOf(recorded, null);
  if (verdict.kind !== 'legs') return verdict;
  const sound = verdict.legs.filter(({ deviceNumber }) => !failed.includes(deviceNumber));
  return { kind: 'legs', legs: sound.length > 0 ? sound : verdict.legs, mayOmitFirst: true };
}

export const legsOf = (verdict: ReadVerdict): readonly LegPlace[] | null =>
  verdict.kind === 'legs' ? verdict.legs : null;

/** The regions that a range of bytes touches: `from..to-1`. */
export function regionsOf({ from, length }: Range, log: Pick<DirtyLog, 'parameters'>): [number, number] {
  const regionBytes = log.parameters.regionSizeSectors * SECTOR_BYTES;
  return [Math.floor(from / regionBytes), Math.ceil((from + length) / regionBytes)];
}
