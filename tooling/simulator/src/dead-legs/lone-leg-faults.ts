/** Seeds in which one of two legs stays away, while the other fails for moments and meets the other faults. */
import { isInBand } from '../families.js';
import type { Random } from '../random.js';
import type { Disk } from './disk.js';
import type { Host } from './host.js';

const DROP_CHANCE = 0.01;
const FAILURE_CHANCE = 0.006;
const RELOAD_FAILURE_CHANCE = 0.02;
const REPAIR_CHANCE = 0.03;
const OTHER_CHANCE = 0.004;

export const failsLoneLegs = (seed: number): boolean => isInBand(seed, 530_000, 540_000);

export const LONE_LEG_PARAMETERS = { failsLoneLegs: true, legCount: 2, load: 0.15 } as const;

interface LoneLegSite {
  readonly random: Random;
  readonly hosts: readonly Pick<Host, 'mapper' | 'kernel'>[];
  readonly disks: readonly Disk[];
}

/** The disk of a table that has no other. */
export function loneLegOf({ hosts }: LoneLegSite): Disk | null {
  const [only, ...more] = new Set(hosts[0]?.mapper.table?.paths.filter(({ isStandIn }) => !isStandIn));
  return more.length === 0 ? (only?.disk ?? null) : null;
}

/** The kernel would take an unmarked write after a failed FLUSH, and the leg still fails. */
export const hasFailedLoneFsync = (site: LoneLegSite): boolean =>
  site.hosts[0]?.kernel.live?.hash.flushFailure === true && loneLegOf(site)?.worksForAll === false;

/** `others`: the faults of this world. */
export function drawLoneLegFault<Fault>(
  site: LoneLegSite,
  others: readonly Fault[],
): Fault | 'cutPath' | 'reload' | 'failLoneLeg' | 'repairLoneLeg' | null {
  const { random, hosts, disks } = site;
  const leg = loneLegOf(site);
  if (leg === null) {
    const isWhole = hosts.every(({ kernel }) => kernel.live?.inSync);
    return isWhole && disks.every(({ worksForAll }) => worksForAll) && random.chance(DROP_CHANCE)
      ? 'cutPath'
      : null;
  }
  if (random.chance(OTHER_CHANCE)) return random.chance(0.5) ? 'reload' : random.pick(others);
  if (!leg.worksForAll) return random.chance(REPAIR_CHANCE) ? 'repairLoneLeg' : null;
  const isReloading = hosts.some(({ kernel }) => kernel.suspended);
  return random.chance(isReloading ? RELOAD_FAILURE_CHANCE : FAILURE_CHANCE) ? 'failLoneLeg' : null;
}
