/** Chooses the replacement for a held table of a labelled mirror. Such a table has taken no write. */

import type { SurveyedLeg } from '@dmlog/block-device/internal';
import type { RecordedLeg, RecordedLegs } from '@dmlog/log';
import { isComplete, RECORD_LEGS_MAX, sourceFirst } from '@dmlog/log/internal';
import type { LabelledLegs } from '../devices/opened-store.js';

type Place = Pick<RecordedLeg, 'deviceNumber' | 'offsetSectors'>;

/** The complete legs of the previous table that `table` lacks. */
export const leavingLegs = (before: RecordedLegs, table: readonly Place[]): RecordedLeg[] =>
  before.devices
    .slice(0, before.inTable)
    .filter((leg) => isComplete(leg) && !table.some(({ deviceNumber }) => deviceNumber === leg.deviceNumber));

/**
 * The legs that a drop was about to keep, if a reload of the same legs has overtaken it. That table would record
 * all but its first leg as stale. Null: it is no such table.
 *
 * @param sound see `Served.soundLegs`.
 */
export function survivorsOfDrop(
  table: readonly Place[],
  before: RecordedLegs | null,
  sound: readonly string[],
): Place[] | null {
  const had = before?.devices.slice(0, before.inTable).map(({ deviceNumber }) => deviceNumber) ?? [];
  const kept = table.filter(({ deviceNumber }) => sound.includes(deviceNumber ?? ''));
  const isSame = table.every(({ deviceNumber }) => had.includes(deviceNumber));
  const complete = before?.devices.filter(isComplete).length;
  return isSame && kept.length > 1 && kept.length === complete && kept.length < table.length ? kept : null;
}

/**
 * The legs of the next table, beginning with a complete leg that has the log. A leg that was to be replaced
 * returns if no other qualifies. Null: there is no such leg yet.
 */
export async function withSourceFirst(
  table: readonly SurveyedLeg[],
  labelled: Pick<LabelledLegs, 'look' | 'findSources'>,
): Promise<Place[] | null> {
  const sources = await labelled.findSources().catch(() => []);
  const ordered = sourceFirst(table, (leg) => sources.some(({ identity }) => identity === leg.identity));
  if (ordered !== null) return ordered;
  for (const leg of sources) {
    const found = await labelled.look(leg.deviceNumber ?? '').catch(() => null);
    // A disk that was plugged again may have lost its cache. That is left to `refresh`.
    if (found?.identity === leg.identity && found.sequence === leg.sequence)
      return [leg, ...table].slice(0, RECORD_LEGS_MAX);
  }
  return null;
}
