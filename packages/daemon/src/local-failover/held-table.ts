/** Chooses the replacement for a held table of a labelled mirror. Such a table has taken no write. */

import type { SurveyedLeg } from '@dmlog/block-device/internal';
import { withStaleSecond } from '@dmlog/legs/internal';
import type { ImageRecord, RecordedLeg, RecordedLegs } from '@dmlog/log';
import { isComplete, RECORD_LEGS_MAX, sourceFirst } from '@dmlog/log/internal';
import type { LabelledLegs } from '../devices/opened-store.js';

type Place = Pick<RecordedLeg, 'deviceNumber' | 'offsetSectors'>;

/** The complete legs of the previous table that `table` lacks. */
export const leavingLegs = (before: RecordedLegs, table: readonly Place[]): RecordedLeg[] =>
  before.devices
    .slice(0, before.inTable)
    .filter((leg) => isComplete(leg) && !table.some(({ deviceNumber }) => deviceNumber === leg.deviceNumber));

/**
 * The legs that a drop would have kept, if a leg failed under the last table and `table` has it all the same. If
 * that leg failed a copy, only the first leg would stay complete. Null: it is no such table, or the leg has not
 * left the epoch yet. A table without it would acknowledge fsyncs (rule: dropping a copy starts an epoch).
 */
export function survivorsOfDrop(
  table: readonly Place[],
  record: ImageRecord | null,
  labelled: Pick<LabelledLegs, 'isSettled'> | undefined,
): Place[] | null {
  if (record?.hasSurvivors !== true || record.tracksLegs === true || labelled?.isSettled === false)
    return null;
  const had = record.devices.slice(0, record.inTable);
  const entryOf = (leg: Place) => had.find(({ deviceNumber }) => deviceNumber === leg.deviceNumber);
  if (!table.every(entryOf)) return null;
  const kept = table.filter((leg) => entryOf(leg)?.staleSince === null);
  const areAllKept = kept.length === had.filter(isComplete).length;
  return areAllKept && kept.length > 1 && kept.length < table.length ? kept : null;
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
  const isSource = (leg: SurveyedLeg): boolean => sources.some(({ identity }) => identity === leg.identity);
  const ordered = sourceFirst(table, isSource);
  if (ordered !== null) return withStaleSecond(ordered, isSource);
  for (const leg of sources) {
    const found = await labelled.look(leg.deviceNumber ?? '').catch(() => null);
    // A disk that was plugged again may have lost its cache. That is left to `refresh`.
    if (found?.identity === leg.identity && found.sequence === leg.sequence)
      return [leg, ...table.filter(({ deviceNumber }) => deviceNumber !== leg.deviceNumber)].slice(
        0,
        RECORD_LEGS_MAX,
      );
  }
  return null;
}
