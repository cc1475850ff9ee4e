/**
 * Which legs a mirror gets next, from what its nodes report. Pure. A result that is a string is the reason for a
 * refusal.
 */

import { isComplete, RECORD_LEGS_MAX, sourceFirst } from '@dmlog/log/internal';
import { canSpare, has, type Leg, type MirrorLegs, namesOf, withLegsBack, without } from './legs.js';
import { type LegChangeRequest, type Report, reachOf } from './reports.js';

/**
 * The legs once `dead` are dropped, with a complete one first. Null: none would be left.
 *
 * @param now seconds since 1970.
 */
export function withDropped(legs: MirrorLegs, dead: readonly Leg[], now: number): MirrorLegs | null {
  const used = sourceFirst(without(legs.used, dead), isComplete);
  const gone = dead.map((leg) => ({ ...leg, staleSince: leg.staleSince ?? now, isNew: false }));
  return used && { used, missing: [...legs.missing, ...gone] };
}

/**
 * Drops the legs that have failed on one node, or that most nodes cannot reach. Reports are not added up: two
 * nodes may each have lost another leg. A leg that no node reaches is no survivor (rule: the survivor proves
 * that it works). Null: no leg has failed.
 *
 * @param withoutLog labelled legs that have no copy of the log. They are no survivors, and are dropped even if a
 * reload has withdrawn their report.
 */
export function planDrop(
  legs: MirrorLegs,
  reports: readonly Report[],
  now: number,
  withoutLog: readonly string[] = [],
): MirrorLegs | string | null {
  const isOutOfReach = (leg: Leg): boolean =>
    2 * reports.filter((report) => reachOf(report, legs, leg) === false).length > reports.length;
  const outdated = legs.used.filter(({ id }) => withoutLog.includes(id));
  const losses = [
    ...reports.map(({ failed }) => legs.used.filter(({ id }) => failed.includes(id))),
    legs.used.filter(isOutOfReach),
  ].filter((dead) => dead.length > 0);
  // Never in favour of a leg that has failed: it may have lost its cache.
  if (losses.length === 0 && outdated.length > 0) losses.push(outdated);
  const lost = losses
    .map((dead) => [...new Set([...dead, ...outdated])])
    .find((dead) => legs.used.some((leg) => !dead.includes(leg) && isComplete(leg)));
  if (lost === undefined) {
    const needed = outdated.length === 0 ? 'all data' : 'all data and a current copy of the log';
    return losses[0] === undefined
      ? null
      : `leg ${namesOf(losses[0])} has failed, and no other leg has ${needed}`;
  }
  const unproved = legs.used.filter((leg) => {
    const found = reports.map((report) => reachOf(report, legs, leg));
    return !lost.includes(leg) && found.includes(false) && !found.includes(true);
  });
  // The failed leg may have lost its cache, so it does not become the source either.
  return (
    withDropped(legs, [...lost, ...unproved], now) ??
    `leg ${namesOf(lost)} has failed, and no node reaches ${namesOf(unproved)}`
  );
}

/** Whether `next` gives up a leg in favour of a first leg that has failed the test of some node. */
export const isSourceDisputed = (legs: MirrorLegs, next: MirrorLegs, reports: readonly Report[]): boolean =>
  without(legs.used, next.used).length > 0 &&
  next.used.slice(0, 1).some((source) => reports.some((report) => reachOf(report, legs, source) === false));

/** Whether `next` gives up a leg in favour of a first leg that has passed no node's test. */
export const isSourceUntested = (legs: MirrorLegs, next: MirrorLegs, reports: readonly Report[]): boolean =>
  without(legs.used, next.used).length > 0 &&
  next.used.slice(0, 1).some((source) => !reports.some((report) => reachOf(report, legs, source) === true));

/**
 * Whether each leg that has a copy of the log is stale or was pulled, and a complete leg is left. No leg can be dropped
 * then, so that leg has to take a copy again.
 */
export function needsLogBack(
  { used }: MirrorLegs,
  reports: readonly Report[],
  withoutLog: readonly string[],
): boolean {
  const pulled = reports.flatMap((report) => report.pulled ?? []);
  const staying = used.filter((leg) => isComplete(leg) && !pulled.includes(leg.id));
  const lacksLog = ({ id }: Leg): boolean => withoutLog.includes(id);
  return staying.length > 0 && staying.every(lacksLog);
}

/** Some node has found that the disk with this leg's identity does not hold the mirror's data. */
const isMismatch = (reports: readonly Report[], { id }: Leg): boolean =>
  reports.some(({ mismatches }) => mismatches?.includes(id));

/** How many nodes could go on if this missing leg were taken back. */
export function supportOf(legs: MirrorLegs, leg: Leg, reports: readonly Report[]): 'all' | 'half' | 'few' {
  const { length } = reports.filter(
    (report) =>
      reachOf(report, legs, leg) === true && legs.used.every((used) => reachOf(report, legs, used) !== false),
  );
  if (2 * length < reports.length || isMismatch(reports, leg)) return 'few';
  return length === reports.length ? 'all' : 'half';
}

function planFirst(legs: MirrorLegs, id: string): MirrorLegs | string | null {
  const first = legs.used.find((leg) => leg.id === id);
  if (first === undefined) return 'the mirror does not use that leg';
  if (first === legs.used[0]) return null;
  const used = sourceFirst(legs.used, (leg) => leg === first && isComplete(leg));
  return used === null ? 'that leg lacks data: wait until the mirror is in sync' : { ...legs, used };
}

/** Null: the legs are as requested. A missing leg that is added comes back; any other is new. */
export function planChange(legs: MirrorLegs, request: LegChangeRequest): MirrorLegs | string | null {
  if (request.first !== undefined) return planFirst(legs, request.first);
  const { add, remove, force } = request;
  const isToAdd = add !== null && !has(legs.used, add.id);
  if (!isToAdd && !has([...legs.used, ...legs.missing], remove)) return null;
  const [first, ...rest] = legs.used.filter(({ id }) => id !== remove);
  if (first === undefined) return 'that is the only leg in use';
  const used =
    sourceFirst([first, ...rest], isComplete) ??
    (force ? [{ ...first, staleSince: null, isNew: false }, ...rest] : null);
  if (used === null)
    return 'no leg that would stay has all data: wait until the mirror is in sync, or give --lose-writes';
  const missing = legs.missing.filter(({ id }) => id !== remove);
  const added = isToAdd ? [missing.find(({ id }) => id === add.id) ?? add] : [];
  const next = withLegsBack({ used, missing }, added);
  const count = next.used.length + next.missing.length;
  return count < 2 || count > RECORD_LEGS_MAX ? `a mirror has 2 to ${RECORD_LEGS_MAX} legs` : next;
}

/** The legs after the first request that can be met: every node has to reach a leg that is added. */
export function planRequested(legs: MirrorLegs, reports: readonly Report[]): MirrorLegs | null {
  for (const request of reports.flatMap((report) => report.wish ?? [])) {
    const { add } = request;
    const next = planChange(legs, request);
    if (next === null || typeof next === 'string') continue;
    if (request.first !== undefined && reports.some(({ reorders }) => reorders !== true)) continue;
    if (add === null || reports.every((report) => reachOf(report, legs, add) === true)) return next;
  }
  return null;
}

/** What has to be copied before `next` is in sync, beyond what has to be now. */
export function copyOf(
  before: MirrorLegs,
  next: MirrorLegs,
  reports: readonly Report[] = [],
): 'all' | 'missed' | null {
  // Nodes may have cleaned regions that such a leg has lost.
  if (without(before.used, next.used).some((leg) => isMismatch(reports, leg))) return 'all';
  const added = without(next.used, before.used);
  if (added.length === 0) return null;
  return added.every((leg) => has(before.missing, leg.id) && !isMismatch(reports, leg)) ? 'missed' : 'all';
}

/** The legs that have failed on some node, and can be spared. */
export function dueToDrop(legs: MirrorLegs, reports: readonly Report[]): Leg[] {
  const due = reports.flatMap(({ failed }) => (canSpare(legs, failed) ? failed : []));
  return legs.used.filter(({ id }) => due.includes(id));
}
