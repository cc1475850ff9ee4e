import { SimulationFailure } from '../failure.js';
import { RegionState } from '../kernel/region-hash.js';
import type { OperatorSite } from './operator.js';

/**
 * I1 for a lone leg whose FLUSH has failed. The kernel writes a region that is out of sync without a mark. That write
 * gets through only if the leg returns at the right moment, which is too rare to wait for.
 */
export function checkUnmarkedWrites({ hosts, disks, parameters }: OperatorSite): void {
  for (const { nodeId: node, kernel, mapper } of hosts) {
    const { live } = kernel;
    if (live?.keepsLog !== true || !live.logFailure || live.isAtRest) continue;
    const path = mapper.table?.paths[live.defaultLeg];
    const disk = disks.find((one) => one === path?.disk);
    if (disk === undefined || mapper.devices.get(path?.number ?? '') !== path) continue;
    const region = parameters.hotRegions.find(
      (one) => live.hash.lookup(one)?.state === RegionState.NOSYNC && disk.isClean(one),
    );
    if (region !== undefined)
      throw new SimulationFailure('I1', `a write needs no mark, and ${disk.name} says clean`, {
        node,
        region,
      });
  }
}
