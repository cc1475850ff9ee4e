/** Corrects an open mirror whose table has a stale or failing leg first. */

import type { Dmsetup, LiveDevice } from '@dmlog/device-mapper';
import { inReadOrder, type Leg, legsOfRecord, without, withStaleSecond } from '@dmlog/legs/internal';
import type { RecordedLeg } from '@dmlog/log';
import { isComplete, sourceFirst } from '@dmlog/log/internal';
import { byLabels, type LegSearch, requireSameDisks } from '../failover/leg-search.js';
import { putBack, putFirst, reloadWithLegs, surveyTable } from '../failover/tables.js';
import { survivorsOfDrop, withSourceFirst } from './held-table.js';
import { failsTest, isReadable } from './probe-legs.js';
import type { WatchedMirror } from './watched-mirror.js';

/** Rule: stale legs are read last. */
export const inTableOrder = <Leg extends Pick<RecordedLeg, 'identity' | 'staleSince'>>(
  { labelled }: WatchedMirror,
  legs: readonly Leg[],
): readonly Leg[] =>
  labelled === undefined
    ? inReadOrder(legs, ({ identity }) => identity, isComplete)
    : withStaleSecond(legs, isComplete);

/** Returns the reload that puts a complete leg first. Null: no such leg is present. */
export async function planCompleteFirst(
  run: Dmsetup,
  search: LegSearch,
  { uuid, facts, labelled }: WatchedMirror,
): Promise<((device: LiveDevice) => Promise<boolean>) | null> {
  const { rightFirst, absent } = facts;
  if (labelled !== undefined) {
    const table = (await labelled.survey())?.filter(({ isStandIn }) => !isStandIn) ?? [];
    const legs =
      survivorsOfDrop(table, await labelled.readRecord().catch(() => null), labelled) ??
      (facts.isHeld ? await withSourceFirst(table, labelled) : null);
    if (legs !== null) return (device) => reloadWithLegs(run, device, uuid, legs);
    if (facts.isHeld) return null;
  }
  if (facts.isHeld) {
    const legs =
      (await surveyTable(run, uuid, search.look))?.legs.filter(({ isStandIn }) => !isStandIn) ?? [];
    const first = (await Promise.all(legs.map(isReadable))).indexOf(true);
    return first < 0 ? null : (device) => putFirst(run, device, uuid, first, search.look);
  }
  // A restart has lost the absent legs. The RESUME of the same table names them again.
  if (rightFirst !== null || absent === undefined)
    return (device) => putFirst(run, device, uuid, rightFirst ?? 0, search.look);
  const { find, locate = find, look } = byLabels(search, labelled);
  for (const leg of absent.devices) {
    const deviceNumber = await locate(leg, absent.boot);
    if (deviceNumber === null) continue;
    // A disk that was plugged again has another sequence number.
    const first = { ...leg, deviceNumber, sequence: leg.identity === null ? leg.sequence : null };
    return (device) => putBack(run, device, uuid, first, search.look, () => requireSameDisks(look, [first]));
  }
  return null;
}

/**
 * The legs for the table after a failed read, with the `unread` ones last. The kernel would never read those again,
 * and a disk log takes the event for lost writes. Null: no reload would help, or a core log would copy everything.
 */
export async function withUnreadLast(
  search: LegSearch,
  mirror: WatchedMirror,
  unread: readonly Leg[],
): Promise<RecordedLeg[] | null> {
  const { recorded, logDevice, failures } = mirror;
  if (recorded === null || logDevice === null || unread.length === 0) return null;
  const { used } = legsOfRecord(recorded);
  // If each leg has a bad sector, the kernel fails all reads.
  const areAllSound = used.every(isComplete) && failures.unsound.length === 0;
  const legs = sourceFirst(without(used, unread), isComplete) ?? (areAllSound ? used : []);
  if (legs[0] === undefined || (await failsTest(mirror, legs[0], search))) return null;
  return [...legs, ...without(used, legs)];
}
