/** Seeds in which a leg fails a write of the log, and works again in time for the first write that follows. */
import { isInBand, isLaterSeries } from '../families.js';
import type { OperatorSite } from './operator.js';
import type { LabelFault, LabelParameters } from './parameters.js';

const FAILURE_CHANCE = 0.005;
const REPAIR_CHANCE = 0.1;
const RESTART_CHANCE = 0.01;

/** Enough for first writes until the end of a run. */
export const BRIEF_FAILURE_REGION_COUNT = 40;

export const failsBriefly = (seed: number): boolean =>
  isLaterSeries(seed) && isInBand(seed, 500_000, 510_000);

/** In the second half of these seeds, daemons restart before that leg is dropped. */
export const briefFailuresOf = (seed: number): Partial<LabelParameters> =>
  isInBand(seed, 505_000, 510_000)
    ? { failsBriefly: true, restartsBeforeDrops: true, losesStateAlone: false }
    : { failsBriefly: true };

/** Some table has a leg that the other legs' labels have left behind. */
const hasLeftLeg = ({ hosts, ledger }: OperatorSite): boolean =>
  hosts.some(({ mapper }) =>
    mapper.table?.paths.some(({ disk }) => disk !== null && !ledger.members.some((one) => one === disk)),
  );

/** Null leaves the step to the other faults. */
export function drawBriefFailure(site: OperatorSite): LabelFault | null {
  const { random, hosts, disks, harm, parameters } = site;
  if (parameters.restartsBeforeDrops && hasLeftLeg(site) && random.chance(RESTART_CHANCE))
    return random.pick(['killDaemon', 'killDaemon', 'loseState', 'handOver']);
  if (disks.some(({ worksForAll, state }) => !worksForAll && state !== 'dead'))
    return random.chance(REPAIR_CHANCE) ? 'repair' : null;
  const isLogging = hosts.some(({ diskIo, mapper }) => mapper.isOpen && diskIo.isWriting);
  return isLogging && harm.sound.length > 1 && random.chance(FAILURE_CHANCE) ? 'cutPath' : null;
}
