import type { RecordedLeg, RecordedLegs } from '@dmlog/log';
import type { LossPlan, SeenLeg } from './plan.js';
import type { LegSearch } from './search.js';

/**
 * Flushes each leg of the table, to find a dead one that the kernel's letters do not show. After a failed
 * flush the kernel sets them back to `A` with its next I/O (dm-raid1.c, reset_ms_flags). Empty: no leg works.
 */
export async function probeLegs(
  { devices, inTable }: RecordedLegs,
  flush: (legs: readonly RecordedLeg[]) => Promise<void>,
): Promise<SeenLeg[]> {
  const probe = async (leg: RecordedLeg): Promise<SeenLeg> => ({
    deviceNumber: leg.deviceNumber ?? '',
    health: await flush([leg]).then(
      () => 'A' as const,
      () => 'F' as const,
    ),
  });
  const seen = await Promise.all(devices.slice(0, inTable).map(probe));
  // If all fail, the fault may be this process's.
  return seen.some(({ health }) => health === 'A') ? seen : [];
}

/**
 * Tries the leg that a plan goes on with, and plans again without each that fails (rule: the survivor proves
 * that it works). Each round has one leg less.
 */
export async function withProvenSurvivor(
  plan: LossPlan,
  search: LegSearch,
  planWithout: (failed: readonly string[]) => LossPlan,
): Promise<LossPlan> {
  if (plan.kind !== 'leave') return plan;
  const survivor = plan.legs[0] as RecordedLeg;
  if ((await search.fails?.(survivor)) !== true) return plan;
  const failed = [...plan.dead, survivor].map(({ deviceNumber }) => deviceNumber ?? '');
  return withProvenSurvivor(planWithout(failed), search, planWithout);
}
