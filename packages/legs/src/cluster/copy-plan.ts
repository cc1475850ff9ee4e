/** From which legs clusterd copies, and to which. Pure. */

import { isComplete } from '@dmlog/log/internal';
import { dueToDrop } from '../failover/leg-changes.js';
import { idsOf, type Leg, type MirrorLegs } from '../failover/legs.js';
import { areReadLast } from '../read-order.js';
import { type AheadFacts, trustedLegs } from './first-leg-writes.js';

export interface CopyLegs {
  /** The legs to make equal. */
  readonly legs: readonly Leg[];
  /** In the order in which they are tried. Empty: nothing is copied before the next drop. */
  readonly sources: readonly Leg[];
}

export interface CopyPlan extends CopyLegs {
  /** The legs that may lack acknowledged data. */
  readonly stale: readonly Leg[];
  /**
   * A region is copied before it is read. The kernel reads an uncopied region from the first leg or from any, and
   * neither suits a stale leg beside several complete ones.
   */
  readonly copiesBeforeReads: boolean;
  /** A leg is about to be dropped. */
  readonly isFailing: boolean;
  /** A stale leg has failed on some node, and may have missed a copy. */
  readonly hasFailedTarget: boolean;
}

/** A leg that has failed on any node may have lost its cache. It is the source only if the mirror has no other. */
export function planCopies(legs: MirrorLegs, facts: AheadFacts): CopyPlan {
  const { used } = legs;
  const complete = trustedLegs(facts) === null ? used.slice(0, 1) : used.filter(isComplete);
  const failed = facts.reports.flatMap((report) => report.failed);
  const toDrop = dueToDrop(legs, facts.reports);
  const sound = complete.filter(({ id }) => !failed.includes(id));
  const stale = used.filter((leg) => !complete.includes(leg));
  return {
    legs: used,
    sources: sound.length > 0 ? sound : used.slice(0, 1).filter((leg) => !toDrop.includes(leg)),
    stale,
    copiesBeforeReads: complete.length > 1 && complete.length < used.length,
    isFailing: toDrop.length > 0,
    hasFailedTarget: stale.some(({ id }) => failed.includes(id)),
  };
}

/** The ids of the used legs that have failed since they were added. A report forgets a leg that gets another chance. */
export const everFailedOf = (
  { used }: MirrorLegs,
  { reports }: AheadFacts,
  before: readonly string[],
): string[] =>
  idsOf(used).filter((id) => before.includes(id) || reports.some(({ failed }) => failed.includes(id)));

/**
 * The legs for the next copy, after those of these ids have failed a write. A complete leg may miss a copy,
 * because it has all acknowledged data anyway. Null: a stale leg would miss it, or no source is left.
 */
export function legsForResync(plan: CopyPlan, failed: readonly string[]): CopyLegs | null {
  const works = ({ id }: Leg): boolean => !failed.includes(id);
  const sources = plan.sources.filter(works);
  return sources.length > 0 && plan.stale.every(works) ? { legs: plan.legs.filter(works), sources } : null;
}

/** Rule: stale legs are read last. */
export function readsStaleLast({ legs, stale, sources }: CopyPlan): boolean {
  const placesOf = (some: readonly Leg[]): number[] => some.map((leg) => legs.indexOf(leg));
  return areReadLast(placesOf(stale), placesOf(sources));
}
