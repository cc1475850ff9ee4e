/** Seeds in which the sources of a cluster's rebuild fail just after the daemon has tested them. */
import type { Host } from '../dead-legs/host.js';
import { rebuildTargetOf } from '../dead-legs/target-faults.js';
import { isInBand } from '../families.js';
import type { OperatorSite } from './operator.js';
import type { LabelFault } from './parameters.js';
import type { LabelSite } from './site.js';

const NEXT_CHANCE = 0.002;
const DELAY_CHANCE = 0.97;

export const failsSourcesLate = (seed: number): boolean => isInBand(seed, 585_000, 590_000);

/** Direct reads would ask no daemon. */
export const LATE_FAILURE_PARAMETERS = {
  ...{ failsSourcesLate: true, legCount: 3, resyncRateMax: 8192, fenceChance: 0.001 },
  ...{
    load: 0.1,
    shares: { reads: 0.6, fsyncs: 0.3 },
    lazyClear: { milliseconds: 10, regionsMax: 2 },
    directNodeIds: [],
    hotNodeIds: [],
    waitsForHeat: false,
  },
} as const;

const hasLostNode = (hosts: LabelSite['hosts']): boolean => hosts.some(({ isCutOff }) => isCutOff);

/** The legs are slow while a node is cut off, so that I/O outlasts the daemon's tests. */
export const delaysLegs = ({ parameters, hosts, random }: LabelSite): boolean =>
  parameters.failsSourcesLate === true && hasLostNode(hosts) && random.chance(DELAY_CHANCE);

/** The daemon is about to answer for a region that a leg lacks. */
function isExposed({ kernel: { repeatedRegion: region }, mapper }: Host): boolean {
  if (region === undefined) return false;
  const contents = mapper.table?.paths.flatMap((path) => (path.works ? path.read(region).join() : [])) ?? [];
  return new Set(contents).size > 1;
}

export function drawLateFailure(site: OperatorSite): LabelFault | null {
  const { random, hosts, disks, ledger } = site;
  if (hasLostNode(hosts) && hosts.some(isExposed)) return 'failUnderRead';
  if (!hosts.every(({ mapper, kernel }) => mapper.isOpen && !kernel.suspended)) return null;
  if (
    !hasLostNode(hosts) &&
    hosts.every((host) => rebuildTargetOf({ ...{ random, disks, ledger }, hosts: [host] }))
  )
    return 'cutOff';
  if (!random.chance(NEXT_CHANCE)) return null;
  if (hasLostNode(hosts)) return 'failFirst';
  if (!disks.every((disk) => ledger.hasAllData(disk))) return 'repair';
  return disks.every(({ worksForAll }) => worksForAll) ? 'cutPath' : null;
}
