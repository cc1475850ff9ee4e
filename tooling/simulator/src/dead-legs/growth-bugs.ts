import type { Mutation } from '../mutate.js';

const GROWING: Pick<Mutation, 'on' | 'needs'> = {
  on: 'shared dead legs',
  needs: ({ firstRegionCount }) => firstRegionCount !== undefined,
};

/** Planted bugs of a cluster that grows its mirror. */
export const GROWTH_BUGS: readonly Mutation[] = [
  {
    ...GROWING,
    name: 'growth: a halted node that was away keeps its length',
    file: 'packages/daemon/src/cluster/legs/growth.ts',
    find: 'if (length.isInDoubt) this.#followRecord(sectors);',
    replace: '',
  },
  {
    ...GROWING,
    name: 'growth: only the founder records the length',
    file: 'packages/cluster/src/image/mirror-record.ts',
    find: 'subject === null ? this.#lengthen(image)',
    replace: 'subject === null ? false',
  },
  {
    ...GROWING,
    name: 'growth: the new group does not know of a lost node',
    file: 'packages/daemon/src/cluster/legs/growth.ts',
    find: 'if (member?.quorate !== true) return;',
    replace: 'if (member === null || member) return;',
  },
  {
    ...GROWING,
    name: 'growth: any founder chooses the length',
    file: 'packages/legs/src/failover/growth.ts',
    find: 'Math.max(recordedSectors, isUnanimous ? sectors : tableSectors)',
    replace: 'sectors',
  },
];
