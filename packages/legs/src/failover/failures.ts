/** Names the failed legs of a table, and remembers them until they are dropped. Pure. */

import type { LegHealth } from '@dmlog/device-mapper';
import { canSpare, has, idsOf, keyOf, type Leg, type MirrorLegs } from './legs.js';

/** Legs by their ids, or on one machine by `major:minor`. */
export interface Failures {
  readonly failed: string[];
  /** Those of them whose disks were pulled. */
  readonly pulled: string[];
  /** Those of them that have failed only reads. */
  readonly unread: string[];
  /** Legs that have failed a flush by the daemon. Regions that such a leg has lost may count as clean. */
  readonly unflushed: string[];
}

export const NO_FAILURES: Failures = { failed: [], pulled: [], unread: [], unflushed: [] };

/** By the kernel's letter, the leg has failed no write, flush or copy. It may have failed a read. */
export const hasAllWrites = (health: LegHealth): boolean => health === 'A' || health === 'R';

/** A leg of the live table. */
export interface SeenLeg {
  readonly deviceNumber: string;
  readonly health: LegHealth;
}

/**
 * `major:minor` of the legs that the letters show as failed.
 *
 * @param isInSync all regions are in sync. Otherwise the kernel also holds writes after a failed read
 *   (dm-raid1.c, do_writes).
 */
export function failedInTable(seen: readonly SeenLeg[], isInSync: boolean): string[] {
  return seen.flatMap(({ deviceNumber, health }) =>
    (isInSync ? hasAllWrites(health) : health === 'A') ? [] : deviceNumber,
  );
}

/** The legs that a table shows as failed. */
export interface TableFailure {
  readonly ids: readonly string[];
  /** They have failed reads, and nothing else. */
  readonly isOfReads: boolean;
}

/**
 * The failed legs that a node reports. If the mirror cannot spare them all, the node reports only those that
 * were pulled: they have lost their cache, and the others may not have.
 */
export function failedToReport(
  legs: MirrorLegs,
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
  legs: MirrorLegs,
  failed: readonly string[],
  unread: readonly string[],
  away: readonly Leg[],
): readonly string[] {
  if (canSpare(legs, [...failed, ...idsOf(away)])) return failed;
  return withoutUnread({ failed, unread }, away);
}

/** The failed legs, less those that have failed nothing but reads, unless they are `away`. */
export const withoutUnread = (
  { failed, unread }: { readonly failed: readonly string[]; readonly unread: readonly string[] },
  away: readonly Leg[] = [],
): string[] => failed.filter((id) => !unread.includes(id) || has(away, id));

export const withUnflushed = (before: Failures, ids: readonly string[]): Failures => ({
  ...before,
  unflushed: [...new Set([...before.unflushed, ...ids])],
});

/** These legs count as failed, as far as the mirror uses them. `legs` is null before the first directive. */
export function withOnlyFailed(before: Failures, ids: readonly string[], legs: MirrorLegs | null): Failures {
  const isUsed = (id: string): boolean => legs === null || keyOf(legs).includes(id);
  const used = ids.filter(isUsed);
  const pulled = before.pulled.filter((id) => used.includes(id));
  const failed = legs === null ? used : [...failedToReport(legs, used, pulled)];
  const unread = before.unread.filter((id) => failed.includes(id));
  return { failed, pulled, unread, unflushed: before.unflushed.filter(isUsed) };
}

/** Adds a failure. `pulled`: the legs of the table whose disks are gone. */
export function withFailure(
  before: Failures,
  { ids, isOfReads }: TableFailure,
  pulled: readonly string[],
  legs: MirrorLegs | null,
): Failures {
  const failed = [...new Set([...before.failed, ...ids])];
  const unread = isOfReads
    ? [...before.unread, ...ids.filter((id) => !before.failed.includes(id))]
    : before.unread.filter((id) => !ids.includes(id));
  const gone = new Set([...before.pulled, ...pulled.filter((id) => ids.includes(id))]);
  return withOnlyFailed({ ...before, failed, pulled: [...gone], unread }, failed, legs);
}
