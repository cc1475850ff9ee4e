/**
 * The kernel reads a table's first leg. After an error it tries the last, and goes backwards from there
 * (dm-raid1.c, choose_mirror). Rule: stale legs are read last. Pure.
 */

import type { SeenLeg } from './failover/failures.js';

/** Keeps the first leg, and puts the stale legs directly behind it. */
export function withStaleSecond<Leg>(legs: readonly Leg[], isComplete: (leg: Leg) => boolean): Leg[] {
  const others = legs.slice(1);
  return [...legs.slice(0, 1), ...others.filter((leg) => !isComplete(leg)), ...others.filter(isComplete)];
}

/** As {@link withStaleSecond}, unless their order may be all that tells two legs apart. */
export function inReadOrder<Leg>(
  legs: readonly Leg[],
  identityOf: (leg: Leg) => string | null | undefined,
  isComplete: (leg: Leg) => boolean,
): Leg[] {
  const identities = new Set(legs.flatMap((leg) => identityOf(leg) ?? []));
  return identities.size === legs.length ? withStaleSecond(legs, isComplete) : [...legs];
}

/** Whether the kernel reads `targets` only after all `sources` have failed. Both are places in the table. */
export const areReadLast = (targets: readonly number[], sources: readonly number[]): boolean =>
  targets.every((target) => target > 0 && sources.every((source) => source === 0 || source > target));

/** The place of the leg that serves the next read of a region that is in sync. −1: all have failed. */
export const legReadNext = (seen: readonly Pick<SeenLeg, 'health'>[]): number =>
  seen[0]?.health === 'A' ? 0 : seen.findLastIndex(({ health }) => health === 'A');
