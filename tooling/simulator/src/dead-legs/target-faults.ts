/** Seeds in which the target of a slow rebuild from two legs fails again and again, and other faults meet its drop. */
import { isInBand } from '../families.js';
import type { Random } from '../random.js';
import type { Disk } from './disk.js';
import type { Host } from './host.js';
import type { Ledger } from './ledger.js';

const TARGET_CHANCE = 0.05;
const REPAIR_CHANCE = 0.01;
const DROP_CHANCE = 0.003;

export const failsTargets = (seed: number): boolean => isInBand(seed, 510_000, 530_000);

export const TARGET_REGION_COUNT = 12;
export const TARGET_PARAMETERS = { failsTargets: true, legCount: 3, resyncRateMax: 8192, load: 0.1 } as const;

interface TargetSite {
  readonly random: Random;
  readonly hosts: readonly Pick<Host, 'mapper'>[];
  readonly disks: readonly Disk[];
  readonly ledger: Pick<Ledger, 'hasAllData'>;
}

/** The only leg that lacks data, of three or more that work. */
export function rebuildTargetOf({ hosts, ledger }: TargetSite): Disk | null {
  const legs = hosts[0]?.mapper.table?.paths.flatMap(({ disk, works }) => (works && disk ? disk : [])) ?? [];
  const [target = null, ...more] = legs.filter((disk) => !ledger.hasAllData(disk));
  return legs.length > 2 && more.length === 0 ? target : null;
}

/** `others`: the faults of this world. */
export function drawTargetFault<Fault>(
  site: TargetSite,
  others: readonly Fault[],
): Fault | 'failTarget' | 'repair' | null {
  const { random, hosts, disks } = site;
  const isBroken = disks.some(({ worksForAll, state }) => !worksForAll && state !== 'dead');
  if (isBroken && random.chance(REPAIR_CHANCE)) return 'repair';
  if (random.chance(TARGET_CHANCE) && rebuildTargetOf(site) !== null) return 'failTarget';
  const isDropDue = hosts.some(({ mapper }) => mapper.table?.paths.some(({ works }) => !works));
  return isDropDue && random.chance(DROP_CHANCE) ? random.pick(others) : null;
}
