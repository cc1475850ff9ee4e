import { SimulatedNetwork, TAME_NETWORK, WILD_NETWORK } from '@dmlog/cluster';
import type { Random } from '../random.js';
import type { LegParameters } from './parameters.js';

/** Null: the world has one machine. */
export function networkOf(parameters: LegParameters, random: Random): SimulatedNetwork | null {
  const { clustered, nodeIds, hasLinkFaults } = parameters;
  if (!clustered) return null;
  return new SimulatedNetwork({
    nodes: nodeIds,
    random: random.next,
    chances: hasLinkFaults ? WILD_NETWORK : TAME_NETWORK,
    // `two_node`: each half keeps its quorum.
    expectedVotes: nodeIds.length === 2 ? 1 : nodeIds.length,
  });
}
