import type { SimulationChances } from './chances.js';

export interface SimulatedNetworkInit {
  /** Node ids, 1 to 2^32-1. */
  readonly nodes: readonly number[];
  /** The only source of chance: a number in [0, 1). The same numbers and calls give the same run. */
  readonly random: () => number;
  /** A ring has quorum with more than half of these. Default: the number of nodes. */
  readonly expectedVotes?: number;
  readonly chances?: Partial<SimulationChances>;
  /** Default 1,047,552, as corosync has it. */
  readonly maxMessageBytes?: number;
  /** Own messages under way at which `send` refuses. Default 64. */
  readonly undeliveredMax?: number;
  /** Entries that one visit of the token lets a node send, at most. Default 4. */
  readonly tokenEntriesMax?: number;
}

export interface SimulatedJoinOptions {
  /** Default: a number that this node has not used since its start. */
  readonly pid?: number;
}
