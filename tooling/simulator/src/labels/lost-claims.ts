/** Seeds in which clusterd loses its state during a rebuild, while the sources are slow to take its kernel's writes. */
import type { DiskPath } from '../dead-legs/disk.js';
import { isInBand } from '../families.js';
import type { LabelledDisk } from './disk.js';
import type { LabelHost } from './host.js';
import { LATE_FAILURE_PARAMETERS } from './late-failures.js';
import type { OperatorSite } from './operator.js';
import type { LabelFault } from './parameters.js';

const NEXT_CHANCE = 0.002;
const LOSS_CHANCE = 0.2;

/** Longer than a restart and a copy take. */
const SLOW_WRITE_MS = 1500;

export const losesClaims = (seed: number): boolean => isInBand(seed, 595_000, 600_000);

export const LOST_CLAIM_PARAMETERS = {
  ...LATE_FAILURE_PARAMETERS,
  ...{ failsSourcesLate: false, losesClaims: true, losesStateAlone: false, integratedFlush: true },
} as const;

/** The legs of this node's table that its disks call stale, if two others are complete. */
function targetsOf({ mapper }: LabelHost): readonly DiskPath[] {
  const paths = mapper.table?.paths ?? [];
  const isStale = (disk: LabelledDisk | null): boolean =>
    disk?.record?.devices.some((leg) => leg.identity === disk.label?.leg && leg.staleSince !== null) === true;
  const targets = paths.filter(({ disk }) => isStale(disk as LabelledDisk | null));
  return paths.length === 3 && targets.length === 1 && paths.every(({ works }) => works) ? targets : [];
}

/** A node whose kernel is writing to a source of a rebuild. */
export function writerOf({ hosts, nowMs }: OperatorSite): LabelHost | undefined {
  return hosts.find((host) => {
    const writes = host.mapper.transfers.filter(({ writes }) => writes !== undefined);
    const [target] =
      writes.length > 0 && host.mayLoseDaemon && nowMs >= host.slowUntilMs ? targetsOf(host) : [];
    return target !== undefined && writes.some(({ writesTo }) => writesTo !== target.number);
  });
}

/** The target takes this node's writes now, and the sources late. */
export function delaySources(host: LabelHost, nowMs: number): void {
  const [target] = targetsOf(host);
  const { transfers } = host.mapper;
  for (const one of transfers.filter(({ writesTo }) => writesTo === target?.number))
    transfers.splice(transfers.indexOf(one), 1)[0]?.run();
  host.slowUntilMs = nowMs + SLOW_WRITE_MS;
}

export function drawLostClaimFault(site: OperatorSite): LabelFault | null {
  const { random, hosts, disks, ledger } = site;
  if (!hosts.every(({ mapper }) => mapper.isOpen)) return null;
  if (writerOf(site) !== undefined && random.chance(LOSS_CHANCE)) return 'loseStateUnderWrite';
  if (!random.chance(NEXT_CHANCE)) return null;
  if (disks.every((disk) => ledger.hasAllData(disk)))
    return disks.every(({ worksForAll }) => worksForAll) ? 'cutPath' : null;
  return disks.some(({ worksForAll }) => !worksForAll)
    ? 'repair'
    : random.pick(['failFirst', 'killDaemon', null]);
}
