/** Decides when the kernels of a cluster may give the first leg writes that the others lack. Pure. */

import { dueToDrop } from '../failover/leg-changes.js';
import { isCopying, type MirrorLegs, trustsOthers } from '../failover/legs.js';
import type { Directive, Report } from '../failover/reports.js';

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
export function trustedLegs({ directive, reports, isUnsure }: AheadFacts): MirrorLegs | null {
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
