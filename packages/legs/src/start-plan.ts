/** Decides whether a table may begin when no current image records its legs. Pure. */

import type { RecordedLegs } from '@dmlog/log';
import {
  type ImageDoubt,
  type ImageSubject,
  type LegOrder,
  legsOfTable,
  orderLegs,
  withNewLegs,
} from '@dmlog/log/internal';
import { describes } from './failover/record.js';
import { staleReason } from './messages.js';

type StaleFirst = Required<Omit<ImageDoubt, 'awaitsLog' | 'isOfStaleLegs'>>;

export type StartPlan =
  | { readonly kind: 'refuse'; readonly doubt: StaleFirst }
  /** The legs must be on stable media before the first write. */
  | { readonly kind: 'begin'; readonly legs: RecordedLegs };

/**
 * @param before what is known of the legs. Null: nothing, or the operator has overruled it with `sync`.
 * @param isWhole all regions are in sync.
 */
export function planStart(before: RecordedLegs | null, subject: ImageSubject, isWhole: boolean): StartPlan {
  const { devices = [], boot = null } = subject;
  // The daemon before this one may have recorded a dead first leg, and ended before the next table.
  if (subject.recordsResync === false && before?.boot === boot && describes(before, devices))
    return { kind: 'begin', legs: before };
  const order = orderLegs(before && withNewLegs(before, devices), devices, boot);
  if (order.order?.[0] !== 0) return { kind: 'refuse', doubt: doubtStaleFirst(devices, order, before) };
  // A leg that is absent at a boot is missing. Nobody has removed it.
  const hasStandIn = subject.hasStandIn === true || before?.boot !== boot;
  const trust = { isOld: false, isBelieved: true, isWhole };
  return { kind: 'begin', legs: legsOfTable(before, { ...subject, hasStandIn }, 'default', trust) };
}

/** Why a table must not begin whose first leg is not the first of `order`. */
export function doubtStaleFirst(
  devices: Required<ImageSubject>['devices'],
  order: LegOrder,
  record: RecordedLegs | null,
): StaleFirst {
  return {
    reason: staleReason(devices, order),
    copies: false,
    rightFirst: order.order?.[0] ?? null,
    areOthersComplete: order.standings.slice(1).every((standing) => standing === 'complete'),
    absent: { devices: order.missing, boot: record?.boot ?? null },
  };
}
