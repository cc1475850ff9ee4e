import { repairsOf, titleOf } from '../status/log-facts.js';
import type { LogStatus } from '../status/schema.js';
import { type DeviceTrouble, outageText } from './advice.js';
import { faultTroubles } from './faults.js';
import { legTroubles as localTroubles } from './leg-troubles.js';

/**
 * What a mirror lacks, local or clustered.
 *
 * @param argument the mirror as the operator types it.
 */
export function deviceTroubles(log: LogStatus, argument?: string): DeviceTrouble[] {
  return [...missingDevices(log, argument), ...faultTroubles(log, argument), ...readTroubles(log, argument)];
}

function missingDevices(log: LogStatus, argument?: string): DeviceTrouble[] {
  const outage = log.cluster?.logOutage;
  if (outage == null) return localTroubles(log, argument);
  const { what, advice } = outageText(outage);
  const name = titleOf(log);
  return [
    ...localTroubles({ ...log, failedLog: undefined }, argument),
    { code: 'log-missing', isBad: outage.state !== 'noted', what: `${name} ${what}`, advice },
  ];
}

/**
 * What is wrong with the reads of a mirror.
 *
 * @param argument the mirror as the operator types it.
 */
export function readTroubles(log: LogStatus, argument = log.dmName ?? '<mirror>'): DeviceTrouble[] {
  const { reads } = log;
  if (log.state !== 'live') return [];
  const name = titleOf(log);
  const found = repairsOf(log).flatMap(
    ({ leg, isRunning, lostSectors, firstLostSector }): DeviceTrouble[] => {
      if (lostSectors > 0) {
        const what = `${lostSectors} sectors of ${name} cannot be read from any leg, starting at sector ${firstLostSector}`;
        const advice = 'rewrite them through the mirror, from a backup if you can';
        return [{ code: 'sectors-lost', isBad: true, what, advice }];
      }
      const what = `leg ${leg} of ${name} had a read error, and the daemon is scanning it for bad sectors`;
      const advice = `check that disk's health; if it is failing: dmlogctl leg replace ${argument} <old> <new>`;
      return isRunning ? [{ code: 'leg-repair', isBad: false, what, advice }] : [];
    },
  );
  if (reads?.failure === undefined) return found;
  const what = `the daemon cannot change the read path of ${name}, so its I/O may wait: ${reads.failure}`;
  return [
    ...found,
    { code: 'read-path', isBad: true, what, advice: "see the daemon's log and the kernel's" },
  ];
}

/** What an operator has to know about fencing. `isUrgent`: recovery waits now. */
export interface FencingTrouble {
  readonly isUrgent: boolean;
  readonly what: string;
  readonly advice: string;
}

const NO_FENCING: FencingTrouble = {
  isUrgent: false,
  what: 'no fencing: a node that is cut off may write to regions that the others have recovered, and the legs would then differ silently',
  advice: 'set fencing under [cluster] in /etc/dmlog/clusterd.toml on all nodes',
};

/** For all clustered logs of a daemon together. */
export function fencingTroubles(logs: readonly LogStatus[]): FencingTrouble[] {
  const clusters = logs.flatMap(({ cluster }) => cluster ?? []);
  if (clusters.some(({ fencing }) => fencing === false)) return [NO_FENCING];
  return [...new Set(clusters.flatMap(({ unfenced = [] }) => unfenced))].map((nodeId) => ({
    isUrgent: true,
    what: `node ${nodeId} is lost and not fenced: no region is recovered, and writes may wait`,
    advice: `clusterd's log says why. If you are sure that the node is powered off: dmlogctl fenced ${nodeId}`,
  }));
}
