/** The legs of a mirror, as all decisions see them. Pure. */

import type { RecordedLeg } from '@dmlog/log';
import { isComplete, sourceFirst } from '@dmlog/log/internal';

/** A leg of the record, with the key by which reports name it. */
export interface Leg extends RecordedLeg {
  /** Its identity. On one machine the device number stands in if the disk has none of its own. */
  readonly id: string;
}

export interface MirrorLegs {
  /** In the order of the table. */
  readonly used: Leg[];
  /** The mirror goes on without these, and takes them back. */
  readonly missing: Leg[];
}

/** Equal for legs that make the same table. */
export const keyOf = ({ used }: MirrorLegs): string => idsOf(used).join();

export const idsOf = (legs: readonly Leg[]): string[] => legs.map(({ id }) => id);

export const namesOf = (legs: readonly Leg[]): string =>
  legs.map(({ name, deviceNumber, id }) => name || deviceNumber || id).join(' and ');

/** The legs that have one of these device numbers. */
export const legsAt = (legs: readonly Leg[], numbers: readonly string[]): Leg[] =>
  legs.filter(({ deviceNumber }) => numbers.includes(deviceNumber ?? ''));

export const has = (legs: readonly Leg[], id: string | null): boolean => legs.some((leg) => leg.id === id);

export const without = (legs: readonly Leg[], others: readonly Leg[] = []): Leg[] =>
  legs.filter(({ id }) => !has(others, id));

export const isCopying = ({ used }: MirrorLegs): boolean => !used.every(isComplete);

/** Some leg besides the first counts as complete. */
export const trustsOthers = (legs: MirrorLegs | null): boolean =>
  legs?.used.slice(1).some(isComplete) === true;

/** The mirror could go on without the legs of these ids. */
export const canSpare = ({ used }: MirrorLegs, failed: readonly string[]): boolean =>
  used.some((leg) => !failed.includes(leg.id) && isComplete(leg));

/**
 * Makes all legs but the first stale, because a kernel may write some region to the first leg alone. A stale first
 * leg changes nothing: some leg has to stay complete.
 *
 * @param now seconds since 1970.
 */
export function withFirstAhead(legs: MirrorLegs, now: number): MirrorLegs {
  if (!legs.used.slice(0, 1).every(isComplete) || !trustsOthers(legs)) return legs;
  const used = legs.used.map((leg, i) =>
    i > 0 && isComplete(leg) ? { ...leg, staleSince: now, isNew: true } : leg,
  );
  return { ...legs, used };
}

export const withAllCopied = (legs: MirrorLegs): MirrorLegs => ({
  ...legs,
  used: legs.used.map((leg) => ({ ...leg, staleSince: null, isNew: false })),
});

/** An interrupted drop leaves a stale leg first, which must not be the source. */
export const withLegsBack = (legs: MirrorLegs, back: readonly Leg[]): MirrorLegs => ({
  used: [...(sourceFirst(legs.used, isComplete) ?? legs.used), ...back],
  missing: without(legs.missing, back),
});
