import { LOG_IN_MEMORY } from '../legs/words.js';
import type { ClusterStatus } from '../status/schema.js';

export type LogOutage = NonNullable<ClusterStatus['logOutage']>;

/** What an outage means, as a clause that follows the mirror's name, and what to do. */
export function outageWords({ state, why }: LogOutage): { what: string; advice: string } {
  switch (state) {
    case 'agreeing':
      return {
        what: 'has lost its log device: writes wait while the nodes agree to go on without it',
        advice: 'look again in a few seconds',
      };
    case 'memory':
      return {
        what: `goes on without its log device: ${LOG_IN_MEMORY}. If a leg fails now, writes wait`,
        advice:
          "clusterd takes the device back when it works on the writer's node; if it is dead: take the mirror down on all nodes, and bring it up with a new log device",
      };
    case 'held':
      return {
        what: `cannot go on without its failed log device, so writes wait: ${why}`,
        advice: 'mend that, or repair the log device; if writes still wait then: dmlogctl refresh',
      };
    case 'noted':
      return {
        what: 'went on without its log device for a while: after a power cut all regions are still copied',
        advice: 'that ends when all nodes of the cluster have the mirror up at the same time',
      };
  }
}
