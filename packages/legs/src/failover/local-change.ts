/** The table that an operator's request gives a labelled mirror of one machine. Pure. */

import { isComplete } from '@dmlog/log/internal';
import { withStaleSecond } from '../read-order.js';
import { planChange } from './leg-changes.js';
import { canSpare, type Leg, type MirrorLegs, without } from './legs.js';
import type { LegChangeRequest } from './reports.js';

export interface LocalChange {
  /** In the order of the table. */
  readonly used: readonly Leg[];
  /** The leg that has to be on record as leaving before that table is loaded. */
  readonly leaving: Leg | null;
  /** The table has to say `sync`, so that a new leg gets all written regions. Its log forgets all missing legs. */
  readonly needsNewLog: boolean;
}

/**
 * Null: the legs are as requested. A string: the reason for a refusal. A failed leg does not put the request
 * off, as it does in a cluster: without failover, the request is what removes that leg.
 *
 * @param unsound the ids of legs that must not be the source, whatever the record says.
 */
export function planLocalChange(
  legs: MirrorLegs,
  request: Omit<LegChangeRequest, 'force'>,
  unsound: readonly string[],
): LocalChange | string | null {
  const { remove } = request;
  if (!canSpare(legs, remove === null ? unsound : [...unsound, remove]))
    return 'no leg that would stay has all data and works: see dmlogctl status. After a rebuild (dmlogctl wait), try again';
  const used = legs.used.map((leg) => (unsound.includes(leg.id) ? { ...leg, staleSince: 0 } : leg));
  const next = planChange({ ...legs, used }, { ...request, force: false });
  if (next === null || typeof next === 'string') return next;
  if (next.used.length < 2) return 'the mirror would have only one working leg: replace the failed one first';
  const needsNewLog = without(next.used, legs.used).length > 0;
  const forgotten = needsNewLog ? [] : without(legs.missing, next.missing);
  const [leaving = null] = [...without(legs.used, next.used), ...forgotten];
  return { used: withStaleSecond(next.used, isComplete), leaving, needsNewLog };
}
