/** Seeds in which the sources of a cluster's rebuild fail while a node is unfenced, or has no daemon. */
import { rebuildTargetOf } from '../dead-legs/target-faults.js';
import type { LabelHost } from './host.js';
import type { OperatorSite } from './operator.js';
import type { LabelFault } from './parameters.js';
import { isStopped } from './stale-leg-faults.js';

const NEXT_CHANCE = 0.02;
const RETURN_CHANCE = 0.002;

/** `dmsetup resume` is about to end a halt, and has not sent its request yet. */
export const isResuming = ({ kernel, mapper }: LabelHost): boolean =>
  mapper.isOpen && mapper.isBusy && kernel.suspended && kernel.hasInactive && !kernel.isOperated;

export function drawAbsentNodeFault(site: OperatorSite): LabelFault | null {
  const { random, hosts, disks, ledger } = site;
  if (hosts.some(isStopped) && random.chance(RETURN_CHANCE)) return 'startPeers';
  const mayStop =
    site.parameters.stopsResumers && !hosts.some(isStopped) && disks.every(({ worksForAll }) => worksForAll);
  if (mayStop && hosts.some(isResuming)) return 'stopResumer';
  if (!hosts.every(({ mapper }) => mapper.isOpen) || !random.chance(NEXT_CHANCE)) return null;
  const isRebuilding = rebuildTargetOf(site) !== null;
  if (hosts.some((host) => host.isCutOff || isStopped(host)))
    return isRebuilding ? random.pick(['failFirst', 'failFirst', 'failFirst', 'failSources']) : null;
  if (isRebuilding) return random.pick(['cutOff', 'stopDaemon']);
  if (disks.every(({ worksForAll }) => worksForAll)) return ledger.faultCount <= 1 ? 'cutPath' : null;
  return disks.some((disk) => !ledger.hasAllData(disk)) ? 'repair' : null;
}
