import { POLL_MS, waitUntil } from '@dmlog/base';
import { doubtRegions } from '@dmlog/cluster/internal';
import type { ReplicaHandle } from '../fencing/gate.js';
import type { LegCoordinator } from './leg-coordinator.js';

/** How long the group may take to receive the regions. */
const DELIVERY_MS_MAX = 10_000;

/**
 * Has all nodes doubt these regions, so that they reload their tables and copy from the first leg. Resolves
 * with null when the group has received them, or with the reason for a failure.
 *
 * @param source `major:minor` of the leg that has to be the first.
 * @param runs first and last region of each.
 */
export async function copySharedRegions(
  host: ReplicaHandle & { readonly coordinator: LegCoordinator | null },
  source: string,
  runs: readonly (readonly [number, number])[],
): Promise<string | null> {
  const { coordinator, replica } = host;
  const leg = await coordinator?.devices.search.look(source);
  const directive = coordinator?.directive ?? null;
  if (directive === null || directive.off !== null || directive.halt !== null)
    return directive?.off ?? 'its legs are changing, or clusterd does not manage them';
  if (directive.legs?.used[0]?.identity !== leg?.identity) return `${source} is not its first leg`;
  const isKnown = doubtRegions(replica, runs);
  host.hurryReload();
  host.wake();
  if (await waitUntil(isKnown, DELIVERY_MS_MAX, POLL_MS.step)) return null;
  return 'the group did not answer in time; the regions may be copied later';
}
