/** Seeds in which a leg fails, and works again before its drop. */
import { isInBand, isLaterSeries } from '../families.js';
import type { OperatorSite } from './operator.js';
import type { LabelFault, LabelParameters } from './parameters.js';

const FAILURE_CHANCE = 0.005;
const REPAIR_CHANCE = 0.1;
const RESTART_CHANCE = 0.01;
const DOWN_CHANCE = 0.005;
const LATE_FAILURE_CHANCE = 0.05;

/** Enough for first writes until the end of a run. */
export const BRIEF_FAILURE_REGION_COUNT = 40;

export const failsBriefly = (seed: number): boolean =>
  isLaterSeries(seed) && isInBand(seed, 500_000, 510_000);

/** In some of these seeds the mirror is taken down, or daemons restart, before that leg is dropped. */
export const briefFailuresOf = (seed: number): Partial<LabelParameters> => ({
  failsBriefly: true,
  ...(isInBand(seed, 504_000, 505_000) && { endsBeforeDrops: true, haveCaches: true }),
  ...(isInBand(seed, 505_000, 510_000) && { restartsBeforeDrops: true, losesStateAlone: false }),
});

/** Some table has a leg that the other legs' labels have left behind. */
const hasLeftLeg = ({ hosts, ledger }: OperatorSite): boolean =>
  hosts.some(({ mapper }) =>
    mapper.table?.paths.some(({ disk }) => disk !== null && !ledger.members.some((one) => one === disk)),
  );

/** All nodes take the mirror down, and a leg is pulled while the last of them does so. */
function drawFailureAtEnd({ random, hosts, harm }: OperatorSite): LabelFault | null {
  const open = hosts.filter(({ mapper }) => mapper.isOpen).length;
  if (open > 0) return open < hosts.length || random.chance(DOWN_CHANCE) ? 'down' : null;
  const isEnding = hosts.some(({ kernel }) => kernel.live !== null && !kernel.suspended);
  return isEnding && harm.sound.length > 1 && random.chance(LATE_FAILURE_CHANCE) ? 'unplug' : null;
}

/** Null leaves the step to the other faults. */
export function drawBriefFailure(site: OperatorSite): LabelFault | null {
  const { random, hosts, disks, harm, parameters } = site;
  if (parameters.restartsBeforeDrops && hasLeftLeg(site) && random.chance(RESTART_CHANCE))
    return random.pick(['killDaemon', 'killDaemon', 'loseState', 'handOver']);
  if (disks.some(({ worksForAll, state }) => !worksForAll && state !== 'dead'))
    return random.chance(REPAIR_CHANCE) ? 'repair' : null;
  if (parameters.endsBeforeDrops) return drawFailureAtEnd(site);
  const isLogging = hosts.some(({ diskIo, mapper }) => mapper.isOpen && diskIo.isWriting);
  return isLogging && harm.sound.length > 1 && random.chance(FAILURE_CHANCE) ? 'cutPath' : null;
}
