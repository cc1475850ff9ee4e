/** Whether the first leg may get writes that the others lack. It cannot be dropped then. Pure. */
import type { Order, Report } from './notes.js';
import { isCopying } from './plan.js';

export interface AheadFacts {
  /** Counts of regions in the shared state. */
  readonly givenUp: number;
  readonly work: number;
  readonly order: Order | null;
  readonly reports: readonly Report[];
  /** The record may be outdated, or this node's kernel was answered by a daemon that followed no orders. */
  readonly isUnsure: boolean;
}

/** Kernels can write given-up regions on all legs: each leg has all data, and each daemon does the same. */
export function mayWriteAll({ order, reports, isUnsure }: AheadFacts): boolean {
  if (order?.legs == null || order.off !== null || isUnsure) return false;
  return !isCopying(order.legs) && reports.every(({ isAhead }) => isAhead === false);
}

/** A first leg that is ahead stays so until all is in sync. Without an order no kernel is let write it alone. */
export function isFirstAhead(wasAhead: boolean, facts: AheadFacts): boolean {
  const { givenUp, work, order, reports } = facts;
  if (givenUp + work === 0) return false;
  if (wasAhead || reports.some(({ isAhead }) => isAhead === true)) return true;
  return givenUp > 0 && order !== null && !mayWriteAll(facts);
}
