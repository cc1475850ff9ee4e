import { waitUntil } from '@dmlog/base';
import { doubtRegions } from '@dmlog/cluster/internal';
import type { Steered } from '../fencing/gate.js';
import type { LegCoordinator } from './leg-coordinator.js';

/** How long the group may take to hear of the regions. */
const ORDER_MS_MAX = 10_000;
const POLL_MS = 20;

/**
 * Has all nodes doubt these regions, so that they reload their tables and copy from the first leg. Resolves
 * with null when the group knows, or with why not.
 *
 * @param source `major:minor` of the leg that has to be the first.
 * @param runs first and last region of each.
 */
export async function copySharedRegions(
  host: Steered & { readonly coordinator: LegCoordinator | null },
  source: string,
  runs: readonly (readonly [number, number])[],
): Promise<string | null> {
  const { coordinator, replica } = host;
  const leg = await coordinator?.site.search.look(source);
  const directive = coordinator?.order ?? null;
  if (directive === null || directive.off !== null || directive.halt !== null)
    return directive?.off ?? 'its legs are changing, or clusterd does not look after them';
  if (directive.legs?.used[0]?.identity !== leg?.identity) return `${source} is not its first leg`;
  const isKnown = doubtRegions(replica, runs);
  host.hurryReload();
  host.wake();
  if (await waitUntil(isKnown, ORDER_MS_MAX, POLL_MS)) return null;
  return 'the group did not answer in time; the regions may be copied later';
}
