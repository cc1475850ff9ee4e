import * as z from 'zod';
import type { LegSearch } from '../legs/search.js';
import type { LegCare } from './care.js';
import { HALT_MS_MAX } from './leader.js';
import { Identity, type Wish } from './notes.js';
import { planWish, reachOf } from './plan.js';

/** How long a change of legs may take. */
export const WISH_MS_MAX = HALT_MS_MAX + 15_000;
const POLL_MS = 50;

/** `major:minor` on this node. */
export const DeviceNumber = z.string().regex(/^\d+:\d+$/);

/**
 * `remove`: a leg's identity. `first`: the leg to put first, as a change of its own. `isNew`: the added
 * disk has the identity of a missing leg, and not its data.
 */
export const LegChange = z.strictObject({
  add: DeviceNumber.optional(),
  first: DeviceNumber.optional(),
  remove: Identity.optional(),
  isNew: z.boolean().optional(),
  loseWrites: z.boolean().default(false),
});

export interface WishCare extends Pick<LegCare, 'order' | 'reports' | 'reaches' | 'wish'> {
  readonly site: { readonly search: Pick<LegSearch, 'look'> };
}

/** Has all nodes change the legs of a mirror. Resolves with null when the log device says so, or with why not. */
export async function changeSharedLegs(
  care: WishCare,
  change: z.infer<typeof LegChange>,
): Promise<string | null> {
  const { add, first, remove = null, loseWrites: force } = change;
  if (first !== undefined && (add !== undefined || remove !== null))
    return 'first goes without add and remove';
  const [older] = [...care.reports].find(([, { mismatches }]) => mismatches === undefined) ?? [];
  if (change.isNew === true && older !== undefined)
    return `clusterd of node ${older} is older, and would copy only what the missing leg lacks: upgrade it first`;
  const named = add ?? first;
  const { identity, name = '' } = named === undefined ? {} : await care.site.search.look(named);
  if (identity === null)
    return `${name} has no identity (WWID, device-mapper uuid) by which other nodes find it`;
  if (identity === remove) return 'the old and the new leg are the same disk';
  const staleSince = Math.floor(Date.now() / 1000);
  const leg = identity === undefined ? null : { identity, name, offsetSectors: 0, staleSince, isNew: true };
  const wish: Wish =
    first === undefined ? { add: leg, remove, force } : { add: null, remove, force, first: identity };
  const dead = remove === null || force ? null : await deadSource(care, wish);
  if (dead !== null) return `leg ${dead} would be the source of the copy, and cannot be read`;
  if ([...care.reports.values()].some(({ wish }) => wish !== null)) return 'another change is under way';
  const untilMs = performance.now() + WISH_MS_MAX;
  try {
    for (care.wish(wish); performance.now() < untilMs; ) {
      const outcome = outcomeOf(care, wish);
      if (outcome !== undefined) return outcome;
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
    return care.order?.obstacle?.why ?? 'the nodes did not agree in time; dmlogctl status shows the legs';
  } finally {
    care.wish(null);
  }
}

/** The name of the leg that would be first, if it cannot be read. An idle mirror does not notice that. */
async function deadSource(care: WishCare, wish: Wish): Promise<string | null> {
  const { order } = care;
  const next = order?.legs == null ? null : planWish(order.legs, wish);
  const [first] = next === null || typeof next === 'string' ? [] : next.used;
  return first === undefined || (await care.reaches(first)) ? null : first.name;
}

/** Undefined: it is open. */
function outcomeOf({ order, reports }: WishCare, wish: Wish): string | null | undefined {
  if (order === null || order.halt !== null) return undefined;
  const { legs, off, obstacle } = order;
  if (legs === null || off !== null)
    return `${off}. Take the mirror down on all nodes, and bring it up with other legs`;
  const next = planWish(legs, wish);
  if (next === null || typeof next === 'string') return next;
  for (const [nodeId, report] of reports) {
    if (wish.first !== undefined && report.reorders !== true) return `clusterd of node ${nodeId} is older`;
    if (wish.add !== null && reachOf(report, legs, wish.add) === false)
      return `node ${nodeId} cannot reach ${wish.add.name}`;
  }
  return obstacle?.isLasting === false ? obstacle.why : undefined;
}
