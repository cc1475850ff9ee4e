/**
 * The input and output of the state machine of legs. In a cluster the nodes send them to each other:
 * docs/internals/failover.md. Pure.
 */

import * as z from 'zod';
import { keyOf, type Leg, type MirrorLegs } from './legs.js';
import { Count, Identity, LegSchema, MirrorLegsSchema } from './shared-legs.js';

/** A change that an operator asks for. `force`: also where acknowledged writes may be lost. */
const LegChangeRequest = z.object({
  add: LegSchema.nullable(),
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
   * Legs that may lack data which the log calls clean: another disk has that identity, or the leg has failed the
   * flush of a halt. Absent: an older daemon, which does not compare.
   */
  mismatches: z.array(Identity).optional(),
  /** Names this node's start of the mirror, while that waits for the others. See `join-check.ts`. */
  joins: z.string().nullable().optional(),
  /** The joins since whose beginning this node has checked its legs. Absent: an older daemon. */
  checkedFor: z.array(z.string()).optional(),
  /** The last halt for which this node has suspended its mirror. Absent: an older daemon. */
  suspended: z.string().nullable().optional(),
  /** The last halt for which it has also tested the legs. */
  halted: z.string().nullable(),
  /** clusterd is ending a halt. Its `dmsetup resume` would outlive it, and the group would not hear of that. */
  resumes: z.boolean().optional(),
  /** Why clusterd leaves this node's table alone. */
  foreign: z.string().nullable(),
  /** The sender's live table was found to have the legs of {@link key}. Absent: no, or an older daemon. */
  follows: z.boolean().optional(),
  /** The operator's pending change request. The name of this field is part of the messages between nodes. */
  wish: LegChangeRequest.nullable(),
  /** The sender understands {@link LegChangeRequest.first}. Absent: an older daemon. */
  reorders: z.boolean().optional(),
  /**
   * Kernels may have written the first leg alone. Absent: an older daemon, which lets them whenever it can.
   */
  isAhead: z.boolean().optional(),
  /** The operator's pending request for a longer mirror, in sectors. */
  growsTo: Count.optional(),
  /** This node's answer to such a request. Absent: an older daemon, which cannot grow a mirror. */
  room: z.object({ sectors: Count, problem: z.string().nullable() }).nullable().optional(),
  /** The mirror is labelled, and the sender can grow it. */
  growsLabels: z.boolean().optional(),
});
export type Report = z.infer<typeof Report>;

/** The halt changes the length, and no leg. `isGranted`: all nodes have halted, and are to found the longer log. */
const HaltGrowth = z.object({ sectors: Count, isGranted: z.boolean() });
export type HaltGrowth = z.infer<typeof HaltGrowth>;

/** What the writer of the image sends. */
const Directive = z.object({
  /** The directive is valid only in the ring with this number. */
  ring: Count,
  /** As the log device has them. Null: unknown, or a leg has no identity. */
  legs: MirrorLegsSchema.nullable(),
  /**
   * The end of a rebuild is not on stable media yet. If it never gets there, the rebuilt legs are stale again, and
   * kernels may write the first leg alone without a reload. Absent: it is, or an older daemon.
   */
  isTentative: z.boolean().optional(),
  /** {@link legs} is null because the log device has failed. It may record stale legs. Absent: no, or an older daemon. */
  isUnread: z.boolean().optional(),
  /** Why the legs are left to the operator. */
  off: z.string().nullable(),
  /** All nodes suspend their mirror. The writer still waits for `nodes`. */
  halt: z.object({ id: z.string(), nodes: z.array(Count), growth: HaltGrowth.optional() }).nullable(),
  /** Why a failed leg is not dropped. `isLasting`: to wait does not help. */
  obstacle: z.object({ why: z.string(), isLasting: z.boolean() }).nullable(),
  /** Regions that missing legs lack. */
  missed: Count,
  /** How often each leg has failed recently, for the next writer. Absent: an older daemon. */
  failures: z.record(Identity, Count).optional(),
});
export type Directive = z.infer<typeof Directive>;

export const LegsNote = z.object({ report: Report, order: Directive.nullable() });

/** The report of a node that has seen nothing yet. */
export const emptyReport = (key = ''): Report => ({
  key,
  failed: [],
  checkedFor: [],
  reaches: {},
  suspended: null,
  halted: null,
  foreign: null,
  wish: null,
  reorders: true,
  room: null,
});

/** Whether the node can reach the leg. Undefined: the node has not tried since the legs changed. */
export const reachOf = (report: Report, legs: MirrorLegs, { id }: Leg): boolean | undefined =>
  report.key === keyOf(legs) ? report.reaches[id] : undefined;

/**
 * Whether the nodes with these reports have flushed their last writes for a halt. A test of the legs must wait for
 * that: a leg reports a lost cache once, and the node that wrote would take its own flush for good. An older daemon
 * does not wait, so its `halted` counts.
 */
export const haveSuspended = (reports: readonly (Report | undefined)[], haltId: string): boolean =>
  reports.every((report) => report?.suspended === haltId || report?.halted === haltId);

/** The key of the legs that each table must have. Null: no directive prescribes any. */
export const directiveKey = (directive: Directive | null): string | null =>
  directive?.legs == null || directive.off !== null ? null : keyOf(directive.legs);
