import { type Replica, Topic } from '@dmlog/cluster';
import type { Order } from './notes.js';

/** Why a joining node gets no state; null: it does. `order`: the last one. */
export function objectionTo(
  nodeId: number,
  { image, steering: { notes } }: Replica,
  order: Order | null,
  logFails: boolean,
): string | null {
  if (logFails && image?.outage.isOutdated === true && !notes.heard(Topic.LOG).has(nodeId))
    return 'the mirror goes on without its log device: upgrade this clusterd';
  // A daemon that follows no orders would use a missing leg, and as the writer clean what the leg lacks.
  const isDelicate = order !== null && (order.halt !== null || (order.legs?.missing.length ?? 0) > 0);
  if (!isDelicate || notes.heard(Topic.LEGS).has(nodeId)) return null;
  return 'the mirror goes on without a leg: upgrade this clusterd, and leave deadLegs and cluster.reload at their defaults';
}
