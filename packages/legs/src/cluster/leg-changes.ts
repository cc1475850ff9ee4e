/**
 * Which legs a clustered mirror gets next, from what its nodes report. Pure. A result that is a string is the
 * reason for a refusal.
 */

import { isComplete, RECORD_LEGS_MAX, sourceFirst } from '@dmlog/log/internal';
import {
  type Directive,
  keyOf,
  type LegChangeRequest,
  namesOf,
  type Report,
  type SharedLeg,
  type SharedLegs,
} from './shared-legs.js';

const has = (legs: readonly SharedLeg[], identity: string | null): boolean =>
  legs.some((leg) => leg.identity === identity);

/** Whether the node can reach the leg. Undefined: the node has not tried since the legs changed. */
export const reachOf = (report: Report, legs: SharedLegs, { identity }: SharedLeg): boolean | undefined =>
  report.key === keyOf(legs) ? report.reaches[identity] : undefined;

/**
 * Records all legs but the first as stale, because kernels may write some region to the first leg alone.
 * `now`: seconds since 1970.
 */
export function withFirstAhead(legs: SharedLegs, now: number): SharedLegs {
  const used = legs.used.map((leg, i) =>
    i > 0 && leg.staleSince === null ? { ...leg, staleSince: now, isNew: true } : leg,
  );
  return { ...legs, used };
}

export const isCopying = ({ used }: SharedLegs): boolean =>
  used.some(({ staleSince }) => staleSince !== null);

/** Some leg besides the first counts as complete. */
export const trustsOthers = (legs: SharedLegs | null): boolean =>
  legs?.used.slice(1).some(isComplete) === true;

export const withAllCopied = (legs: SharedLegs): SharedLegs => ({
  ...legs,
  used: legs.used.map((leg) => ({ ...leg, staleSince: null, isNew: false })),
});

/**
 * Drops the legs that have failed on one node, or that most nodes cannot reach. Reports are not added up: two
 * nodes may each have lost another leg. A leg that no node reaches is no survivor (rule: the survivor proves
 * that it works). Null: no leg has failed.
 *
 * @param withoutLog labelled legs that have no copy of the log. They are no survivors, and are dropped even if a
 * reload has withdrawn their report.
 */
export function planDrop(
  legs: SharedLegs,
  reports: readonly Report[],
  now: number,
  withoutLog: readonly string[] = [],
): SharedLegs | string | null {
  const isOutOfReach = (leg: SharedLeg): boolean =>
    2 * reports.filter((report) => reachOf(report, legs, leg) === false).length > reports.length;
  const outdated = legs.used.filter(({ identity }) => withoutLog.includes(identity));
  const losses = [
    ...reports.map(({ failed }) => legs.used.filter(({ identity }) => failed.includes(identity))),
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
  const dead = [...lost, ...unproved];
  const used = sourceFirst(
    legs.used.filter((leg) => !dead.includes(leg)),
    isComplete,
  );
  // The failed leg may have lost its cache, so it does not become the source either.
  if (used === null) return `leg ${namesOf(lost)} has failed, and no node reaches ${namesOf(unproved)}`;
  const gone = dead.map((leg) => ({ ...leg, staleSince: leg.staleSince ?? now, isNew: false }));
  return { used, missing: [...legs.missing, ...gone] };
}

/**
 * Whether all legs that have a copy of the log were pulled, and a complete leg was not. Nodes wait until such disks
 * are dropped, so that leg has to take a copy again.
 */
export function needsLogBack(
  { used }: SharedLegs,
  reports: readonly Report[],
  withoutLog: readonly string[],
): boolean {
  const pulled = reports.flatMap((report) => report.pulled ?? []);
  const staying = used.filter((leg) => isComplete(leg) && !pulled.includes(leg.identity));
  const lacksLog = ({ identity }: SharedLeg): boolean => withoutLog.includes(identity);
  return pulled.length > 0 && staying.length > 0 && staying.every(lacksLog);
}

/** Some node has found that the disk with this leg's identity does not hold the mirror's data. */
const isMismatch = (reports: readonly Report[], { identity }: SharedLeg): boolean =>
  reports.some(({ mismatches }) => mismatches?.includes(identity));

/** How many nodes could go on if this missing leg were taken back. */
export function supportOf(
  legs: SharedLegs,
  leg: SharedLeg,
  reports: readonly Report[],
): 'all' | 'half' | 'few' {
  const { length } = reports.filter(
    (report) =>
      reachOf(report, legs, leg) === true && legs.used.every((used) => reachOf(report, legs, used) !== false),
  );
  if (2 * length < reports.length || isMismatch(reports, leg)) return 'few';
  return length === reports.length ? 'all' : 'half';
}

export const withLegsBack = (legs: SharedLegs, back: readonly SharedLeg[]): SharedLegs => ({
  used: [...legs.used, ...back],
  missing: legs.missing.filter(({ identity }) => !has(back, identity)),
});

function planFirst(legs: SharedLegs, identity: string): SharedLegs | string | null {
  const first = legs.used.find((leg) => leg.identity === identity);
  if (first === undefined) return 'the mirror does not use that leg';
  if (first === legs.used[0]) return null;
  const used = sourceFirst(legs.used, (leg) => leg === first && isComplete(leg));
  return used === null ? 'that leg lacks data: wait until the mirror is in sync' : { ...legs, used };
}

/** Null: the legs are as requested. A missing leg that is added comes back; any other is new. */
export function planChange(legs: SharedLegs, request: LegChangeRequest): SharedLegs | string | null {
  if (request.first !== undefined) return planFirst(legs, request.first);
  const { add, remove, force } = request;
  const isToAdd = add !== null && !has(legs.used, add.identity);
  if (!isToAdd && !has([...legs.used, ...legs.missing], remove)) return null;
  const [first, ...rest] = legs.used.filter(({ identity }) => identity !== remove);
  if (first === undefined) return 'that is the only leg in use';
  const used =
    sourceFirst([first, ...rest], isComplete) ??
    (force ? [{ ...first, staleSince: null, isNew: false }, ...rest] : null);
  if (used === null)
    return 'no leg that would stay has all data: wait until the mirror is in sync, or give --lose-writes';
  const missing = legs.missing.filter(({ identity }) => identity !== remove);
  const added = isToAdd ? [missing.find(({ identity }) => identity === add.identity) ?? add] : [];
  const next = withLegsBack({ used, missing }, added);
  const count = next.used.length + next.missing.length;
  return count < 2 || count > RECORD_LEGS_MAX ? `a mirror has 2 to ${RECORD_LEGS_MAX} legs` : next;
}

/** What has to be copied before `next` is in sync, beyond what has to be now. */
export function copyOf(
  before: SharedLegs,
  next: SharedLegs,
  reports: readonly Report[] = [],
): 'all' | 'missed' | null {
  const added = next.used.filter(({ identity }) => !has(before.used, identity));
  if (added.length === 0) return null;
  return added.every((leg) => has(before.missing, leg.identity) && !isMismatch(reports, leg))
    ? 'missed'
    : 'all';
}

/** The mirror could go on without the legs of these identities. */
export const canSpare = ({ used }: SharedLegs, failed: readonly string[]): boolean =>
  used.some((leg) => !failed.includes(leg.identity) && isComplete(leg));

/**
 * The failed legs that a node reports. If the mirror cannot spare them all, the node reports only those that
 * were pulled: they have lost their cache, and the others may not have.
 */
export function failedToReport(
  legs: SharedLegs,
  failed: readonly string[],
  pulled: readonly string[],
): readonly string[] {
  return !canSpare(legs, failed) && pulled.length > 0 && canSpare(legs, pulled) ? pulled : failed;
}

/**
 * A node's failed legs, less those that the mirror needs now that the legs `away` are out of reach. Only a leg that
 * has failed nothing but reads (`unread`) is trusted again: it has lost no write. The next halt tries it.
 */
export function withoutNeeded(
  legs: SharedLegs,
  failed: readonly string[],
  unread: readonly string[],
  away: readonly SharedLeg[],
): readonly string[] {
  if (canSpare(legs, [...failed, ...away.map(({ identity }) => identity)])) return failed;
  return failed.filter((identity) => !unread.includes(identity) || has(away, identity));
}

/** The legs that have failed on some node, and can be spared. */
export function dueToDrop(legs: SharedLegs, reports: readonly Report[]): SharedLeg[] {
  const due = reports.flatMap(({ failed }) => (canSpare(legs, failed) ? failed : []));
  return legs.used.filter(({ identity }) => due.includes(identity));
}

/** The first leg is about to be dropped. It may have lost its cache, so nothing is to be copied from it. */
export function losesFirst(directive: Directive | null, reports: readonly Report[]): boolean {
  if (directive?.legs == null || directive.off !== null) return false;
  return dueToDrop(directive.legs, reports)[0] === directive.legs.used[0];
}

/** What decides whether the first leg may get writes that the others lack. It cannot be dropped then. */
export interface AheadFacts {
  /** Counts of regions in the shared state. */
  readonly givenUp: number;
  readonly work: number;
  readonly directive: Directive | null;
  readonly reports: readonly Report[];
  /**
   * The record may be outdated, or this node's kernel was answered by a daemon that followed no directives.
   */
  readonly isUnsure: boolean;
  /** This node's daemon can give a region to the stale legs before its kernel uses that region. */
  readonly copiesByDaemon?: boolean;
}

/** The legs, if each that is recorded as complete has all acknowledged data. */
export function trustedLegs({ directive, reports, isUnsure }: AheadFacts): SharedLegs | null {
  if (directive === null || directive.off !== null || isUnsure) return null;
  return reports.every(({ isAhead }) => isAhead === false) ? directive.legs : null;
}

/**
 * Kernels can write given-up regions on all legs: each leg has all data or gets it first, and each daemon does the
 * same. If only the first leg is complete, nothing is lost by writing it alone.
 */
export function mayWriteAll(facts: AheadFacts): boolean {
  const legs = trustedLegs(facts);
  return legs !== null && (!isCopying(legs) || (facts.copiesByDaemon === true && trustsOthers(legs)));
}

/**
 * A first leg that is ahead stays so until all is in sync. Without a directive no kernel may write to it
 * alone.
 */
export function isFirstAhead(wasAhead: boolean, facts: AheadFacts): boolean {
  const { givenUp, work, directive, reports } = facts;
  if (givenUp + work === 0) return false;
  if (wasAhead || reports.some(({ isAhead }) => isAhead === true)) return true;
  return givenUp > 0 && directive !== null && !mayWriteAll(facts);
}
