/** The legs of a mirror, as all decisions see them. Nodes send them to each other in this form. Pure. */

import { isComplete, LEG_IDENTITY_BYTES, RECORD_LEGS_MAX, sourceFirst } from '@dmlog/log/internal';
import * as z from 'zod';

export const Count = z.number().int().min(0);
export const Identity = z.string().regex(new RegExp(`^[0-9a-f]{${2 * LEG_IDENTITY_BYTES}}$`));

export const Leg = z.object({
  /** Unique in its mirror. On one machine the device number stands in if the disk has none of its own. */
  identity: Identity,
  name: z.string(),
  offsetSectors: Count,
  staleSince: Count.nullable(),
  isNew: z.boolean(),
});
export type Leg = z.infer<typeof Leg>;

export const MirrorLegs = z.object({
  /** In the order of the table. */
  used: z.array(Leg).min(1).max(RECORD_LEGS_MAX),
  /** The mirror goes on without these, and takes them back. */
  missing: z.array(Leg).max(RECORD_LEGS_MAX),
});
export type MirrorLegs = z.infer<typeof MirrorLegs>;

/** Equal for legs that make the same table. */
export const keyOf = ({ used }: MirrorLegs): string => identitiesOf(used).join();

export const identitiesOf = (legs: readonly Leg[]): string[] => legs.map(({ identity }) => identity);

export const namesOf = (legs: readonly Leg[]): string =>
  legs.map(({ name, identity }) => name || identity).join(' and ');

export const has = (legs: readonly Leg[], identity: string | null): boolean =>
  legs.some((leg) => leg.identity === identity);

export const without = (legs: readonly Leg[], others: readonly Leg[] = []): Leg[] =>
  legs.filter(({ identity }) => !has(others, identity));

export const isCopying = ({ used }: MirrorLegs): boolean => !used.every(isComplete);

/** Some leg besides the first counts as complete. */
export const trustsOthers = (legs: MirrorLegs | null): boolean =>
  legs?.used.slice(1).some(isComplete) === true;

/** The mirror could go on without the legs of these identities. */
export const canSpare = ({ used }: MirrorLegs, failed: readonly string[]): boolean =>
  used.some((leg) => !failed.includes(leg.identity) && isComplete(leg));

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
