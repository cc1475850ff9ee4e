import { FEWER_FAULTS, type Mutation, NEVER_TENTATIVE } from '../mutate.js';

const GROWING: Pick<Mutation, 'on' | 'needs'> = {
  on: 'shared dead legs',
  needs: ({ firstRegionCount }) => firstRegionCount !== undefined,
};

/** Planted bugs of a cluster that grows its mirror. */
export const GROWTH_BUGS: readonly Mutation[] = [
  {
    ...GROWING,
    name: 'growth: a halted node that was away keeps its length',
    seed: 3_420_006,
    variation: 3,
    file: 'packages/daemon/src/cluster/legs/growth.ts',
    find: 'if (length.isInDoubt && state.isHalted) this.#followRecord(sectors);',
    replace: '',
  },
  {
    ...GROWING,
    name: 'growth: the longer log waits for a log device that has failed',
    on: 'dead log and shared dead legs',
    seed: 4_420_127,
    variation: 2,
    file: 'packages/legs/src/failover/growth.ts',
    find: 'isUnanimous || sectors !== tableSectors ? tableSectors : null',
    replace: 'null',
    given: [NEVER_TENTATIVE, FEWER_FAULTS],
  },
  {
    name: 'growth: leave the labels short',
    seed: 7_420_002,
    on: 'labels',
    file: 'packages/legs/src/labels/log-copies.ts',
    find: '{ lengthSectors: layout.lengthSectors }',
    replace: '{}',
  },
  {
    name: 'growth: take the reconnect of a loaded table for its resume',
    seed: 18_210_430_659,
    on: 'shared dead legs',
    file: 'packages/daemon/src/cluster/legs/follower.ts',
    find: 'controls.isHalted = this.state.isHalted;',
    replace: '',
  },
];
