import { KERNEL_COPIES } from '../kernel-copies.js';
import {
  FEWER_FAULTS,
  type Mutation,
  NEVER_TENTATIVE,
  UNCHECKED_ENDS,
  UNCHECKED_JOINS,
  WITHOUT_WAIT,
} from '../mutate.js';

const on = 'dead log and shared dead legs';

/** Planted bugs of a cluster that goes on without its log device. */
export const LOG_BUGS: readonly Mutation[] = [
  {
    name: 'dead log: go on before all nodes have noted it',
    seed: 4_000_004,
    given: [NEVER_TENTATIVE, ...KERNEL_COPIES, WITHOUT_WAIT, UNCHECKED_JOINS, ...UNCHECKED_ENDS],
    file: 'packages/legs/src/cluster/outage-agreement.ts',
    on,
    find: 'nodes?.every((nodeId) => votes.has',
    replace: 'nodes?.some((nodeId) => votes.has',
  },
  {
    name: 'dead log: found the log on the outdated image',
    seed: 4_000_550,
    file: 'packages/cluster/src/image/mirror-record.ts',
    on,
    find: 'if (isDefault && this.#outage.isOutdated) clean.fill(false);',
    replace: '',
    given: NEVER_TENTATIVE,
  },
  {
    name: 'let a lone node write one leg before the other is fenced',
    seed: 4_660_080,
    given: [
      NEVER_TENTATIVE,
      FEWER_FAULTS,
      ...KERNEL_COPIES,
      WITHOUT_WAIT,
      UNCHECKED_JOINS,
      ...UNCHECKED_ENDS,
    ],
    file: 'packages/cluster/src/node/replica.ts',
    on,
    find: '(holdsOneLeg || holdsMarks)',
    replace: 'holdsOneLeg',
  },
];
