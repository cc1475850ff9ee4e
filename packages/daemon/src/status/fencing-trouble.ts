import type { LogStatus } from './schema.js';

/** What an operator has to know about fencing. `isUrgent`: recovery waits now. */
export interface FencingTrouble {
  readonly isUrgent: boolean;
  readonly what: string;
  readonly advice: string;
}

const NO_FENCING: FencingTrouble = {
  isUrgent: false,
  what: 'no fencing: a node that is cut off may write to regions that the others have recovered, and the legs then differ unseen',
  advice: 'set fencing under [cluster] in /etc/dmlog/clusterd.toml on all nodes',
};

/** For all clustered logs of a daemon together. */
export function fencingTroubles(logs: readonly LogStatus[]): FencingTrouble[] {
  const clusters = logs.flatMap(({ cluster }) => cluster ?? []);
  if (clusters.some(({ fencing }) => fencing === false)) return [NO_FENCING];
  return [...new Set(clusters.flatMap(({ unfenced = [] }) => unfenced))].map((nodeId) => ({
    isUrgent: true,
    what: `node ${nodeId} is lost and not fenced: no region is recovered, and writes to regions in doubt wait`,
    advice: `clusterd's log says why. If the node is switched off for certain: dmlogctl fenced ${nodeId}`,
  }));
}
