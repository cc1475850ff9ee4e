/**
 * What the nodes of a mirror send each other about its legs: docs/internals/failover.md. Legs are named by
 * identity.
 */

import type { RecordedLegs } from '@dmlog/log';
import { LEG_IDENTITY_BYTES, RECORD_LEGS_MAX } from '@dmlog/log/internal';
import * as z from 'zod';

const Count = z.number().int().min(0);
export const Identity = z.string().regex(new RegExp(`^[0-9a-f]{${2 * LEG_IDENTITY_BYTES}}$`));

/** A recorded leg, without what holds on one machine only. */
const SharedLeg = z.object({
  identity: Identity,
  name: z.string(),
  offsetSectors: Count,
  staleSince: Count.nullable(),
  isNew: z.boolean(),
});
export type SharedLeg = z.infer<typeof SharedLeg>;

export const SharedLegs = z.object({
  /** In the order of every node's table. The first has all data. */
  used: z.array(SharedLeg).min(1).max(RECORD_LEGS_MAX),
  missing: z.array(SharedLeg).max(RECORD_LEGS_MAX),
});
export type SharedLegs = z.infer<typeof SharedLegs>;

/** A change that an operator asks for. `force`: also where acknowledged writes may be lost. */
const LegChangeRequest = z.object({
  add: SharedLeg.nullable(),
  remove: Identity.nullable(),
  force: z.boolean(),
  /** This leg is to be the first, and nothing else changes. */
  first: Identity.optional(),
});
export type LegChangeRequest = z.infer<typeof LegChangeRequest>;

/** What each node sends. */
const Report = z.object({
  /** The {@link keyOf} the legs that {@link reaches} was found out for. */
  key: z.string(),
  /** Legs that have failed in this node's table. */
  failed: z.array(Identity),
  /** Those of them whose disks were pulled. Absent: an older daemon. */
  pulled: z.array(Identity).optional(),
  /** Whether this node could use a leg at its last try. Each halt tries the legs that are to stay. */
  reaches: z.record(Identity, z.boolean()),
  /**
   * Missing legs for whose identity this node reaches a disk without the mirror's data. Absent: it does not
   * compare.
   */
  mismatches: z.array(Identity).optional(),
  /** Names this node's start of the mirror, while that waits for the others. See `join-check.ts`. */
  joins: z.string().nullable().optional(),
  /** The joins since whose beginning this node has checked its legs. Absent: an older daemon. */
  checkedFor: z.array(z.string()).optional(),
  /** The last halt for which this node has suspended its mirror. */
  halted: z.string().nullable(),
  /** Why clusterd leaves this node's table alone. */
  foreign: z.string().nullable(),
  /** The operator's pending change request. The name of this field is part of the messages between nodes. */
  wish: LegChangeRequest.nullable(),
  /** The sender understands {@link LegChangeRequest.first}. Absent: an older daemon. */
  reorders: z.boolean().optional(),
  /**
   * Kernels may have written the first leg alone. Absent: an older daemon, which lets them whenever it can.
   */
  isAhead: z.boolean().optional(),
});
export type Report = z.infer<typeof Report>;

/** What the writer of the image sends. */
const Directive = z.object({
  /** The directive is valid only in the ring with this number. */
  ring: Count,
  /** As the log device has them. Null: unknown, or a leg has no identity. */
  legs: SharedLegs.nullable(),
  /** Why the legs are left to the operator. */
  off: z.string().nullable(),
  /** All nodes suspend their mirror. The writer still waits for `nodes`. */
  halt: z.object({ id: z.string(), nodes: z.array(Count) }).nullable(),
  /** Why a failed leg is not dropped. `isLasting`: to wait does not help. */
  obstacle: z.object({ why: z.string(), isLasting: z.boolean() }).nullable(),
  /** Regions that missing legs lack. */
  missed: Count,
});
export type Directive = z.infer<typeof Directive>;

export const LegsNote = z.object({ report: Report, order: Directive.nullable() });

/** Equal for legs that make the same table. */
export const keyOf = ({ used }: SharedLegs): string => used.map(({ identity }) => identity).join();

/** The key of the legs that each table must have. Null: no directive prescribes any. */
export const directiveKey = (directive: Directive | null): string | null =>
  directive?.legs == null || directive.off !== null ? null : keyOf(directive.legs);

export const namesOf = (legs: readonly SharedLeg[]): string =>
  legs.map(({ name, identity }) => name || identity).join(' and ');

/** Null unless each leg has an identity of its own: nodes could not know which disk is meant. */
export function sharedOf(record: RecordedLegs | null): SharedLegs | null {
  if (record === null || record.inTable === 0) return null;
  const legs = record.devices.flatMap(({ identity, name, offsetSectors, staleSince, isNew }) =>
    identity === null ? [] : { identity, name, offsetSectors, staleSince, isNew },
  );
  if (new Set(legs.map(({ identity }) => identity)).size < record.devices.length) return null;
  return { used: legs.slice(0, record.inTable), missing: legs.slice(record.inTable) };
}

/** `numbers`: `major:minor` on this machine, by identity. */
export function recordedOf(
  { used, missing }: SharedLegs,
  numbers: ReadonlyMap<string, string> = new Map(),
): RecordedLegs {
  const devices = [...used, ...missing].map((leg) => ({
    ...leg,
    deviceNumber: numbers.get(leg.identity) ?? null,
    sequence: null,
  }));
  return { devices, inTable: used.length, boot: null };
}
