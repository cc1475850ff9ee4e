/** Seeds in which a node has the mirror up and no daemon, while the others forget it and found the log anew. */
import { isInBand, isLaterSeries } from '../families.js';
import type { LabelHost } from './host.js';
import type { OperatorSite } from './operator.js';
import type { LabelFault, LabelParameters } from './parameters.js';
import { isStopped } from './stale-leg-faults.js';

const NEXT_CHANCE = 0.0005;
const HOT_CHANCE = 0.01;
const STAGE_CHANCE = 0.05;
const JOINER_CHANCE = 0.05;

export const forgetsKernels = (seed: number): boolean =>
  isLaterSeries(seed) && isInBand(seed, 593_000, 595_000);

/** Only direct reads and hot writes go on without a daemon. */
export const unknownKernelsOf = (nodeIds: readonly number[]): Partial<LabelParameters> => ({
  ...{ directNodeIds: nodeIds, hotNodeIds: nodeIds, waitsForHeat: true, load: 0.2 },
  lazyClear: { milliseconds: 100, regionsMax: 1000 },
  ...{ forgetsKernels: true, losesStateAlone: false, rebuildsWithoutNodes: false },
  ...{ faultRate: 0.0001, aimedFaultRate: 0, resyncRateMax: 0 },
});

const isIn = (phase: string, { daemon }: LabelHost): boolean =>
  daemon?.running?.status().logs.some(({ cluster }) => cluster?.phase === phase) === true;

/** Its kernel is in use, and its daemon has not got the group's state yet. */
export const isJoining = (host: LabelHost): boolean => host.mapper.isOpen && isIn('joining', host);

/** What follows the death of a daemon, and so many ms after it at the earliest. A founder waits 10 s. */
const STORY: readonly (readonly [number, readonly (LabelFault | null)[]])[] = [
  [0, ['downServed', 'crashServed', 'loseStates', null]],
  [5000, ['cutPath', 'unplug', null]],
  [20_000, ['repair', null]],
  [20_000, ['startPeers']],
];

export class UnknownKernelFaults {
  #stoppedAtMs = 0;
  #stage = 0;

  draw({ random, hosts, disks, nowMs }: OperatorSite): LabelFault | null {
    if (hosts.some(isStopped)) {
      const [afterMs, faults] = STORY[Math.min(this.#stage, STORY.length - 1)] ?? [0, []];
      if (nowMs < this.#stoppedAtMs + afterMs || !random.chance(STAGE_CHANCE)) return null;
      this.#stage++;
      return random.pick(faults);
    }
    this.#stoppedAtMs = nowMs;
    this.#stage = 0;
    if (random.chance(JOINER_CHANCE) && hosts.some(isJoining) && hosts.some((host) => isIn('active', host)))
      return 'stopJoiner';
    const chance = hosts.some(({ mapper }) => mapper.routes?.isHot) ? HOT_CHANCE : NEXT_CHANCE;
    if (!hosts.every(({ mapper }) => mapper.isOpen) || !random.chance(chance)) return null;
    return disks.every(({ worksForAll }) => worksForAll)
      ? random.pick(['stopDaemon', 'loseStates'])
      : 'repair';
  }
}
