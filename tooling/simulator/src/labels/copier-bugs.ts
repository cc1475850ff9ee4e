import {
  EARLY_TESTS,
  type Mutation,
  NEVER_TENTATIVE,
  SINGLE_COPY_REPORT,
  UNCHECKED_ENDS,
} from '../mutate.js';
import { STALE_SHARED_LEGS_LAST, UNCONFIRMED_DROPS, UNREPAIRED_FIRST_LEG } from '../undone-mends.js';

const COPIER = 'packages/daemon/src/cluster/resync/shared-copier.ts';
const PLAN = 'packages/legs/src/cluster/copy-plan.ts';

/** Few regions are given up otherwise. */
const ALWAYS_GIVES_UP: Mutation = {
  name: 'each region that a read waits for is given up',
  file: COPIER,
  find: 'if (this.#canResync(plan) && copies',
  replace: "if (!isWrite && copies.isDue(region)) return 'giving-up'; if (this.#canResync(plan) && copies",
};

const UNANNOUNCED: Mutation = {
  name: 'a kernel gets a region before the group knows of its copy',
  file: COPIER,
  find: '!isWrite && copies.isUnannounced(region)',
  replace: 'false',
};

/** Bugs in the copies of the daemons. */
export const COPIER_BUGS: readonly Mutation[] = [
  {
    name: "copier: the kernel copies a cluster's rebuild",
    seed: 8_650_023,
    on: 'shared labels',
    file: COPIER,
    find: 'suitsCopier(parameters);',
    replace: 'false;',
    given: [UNCONFIRMED_DROPS, EARLY_TESTS],
  },
  {
    name: 'copier: a read does not wait for its region',
    seed: 8_650_056,
    variation: 54,
    on: 'shared labels',
    file: PLAN,
    find: 'complete.length > 1 &&',
    replace: 'false &&',
    given: [UNCONFIRMED_DROPS, EARLY_TESTS, ...UNCHECKED_ENDS],
  },
  {
    name: 'copier: a suspend does not wait for the copies',
    seed: 8_650_028,
    on: 'shared labels',
    file: COPIER,
    find: 'if (!this.isBusy) return false;',
    replace: 'return false;',
    given: [
      UNCONFIRMED_DROPS,
      SINGLE_COPY_REPORT,
      EARLY_TESTS,
      NEVER_TENTATIVE,
      UNANNOUNCED,
      ...UNCHECKED_ENDS,
    ],
  },
  {
    name: 'copier: a given-up region is read before the stale legs have it',
    seed: 8_650_037,
    variation: 11,
    on: 'shared labels',
    file: COPIER,
    find: '!claims.isCopied(region) ?',
    replace: 'false ?',
    given: [STALE_SHARED_LEGS_LAST, ALWAYS_GIVES_UP],
  },
  {
    name: 'copier: two nodes copy one given-up region',
    seed: 8_650_203,
    variation: 16,
    on: 'shared labels',
    file: 'packages/daemon/src/cluster/resync/copy-claims.ts',
    find: 'const { member, operational } = this.#init.replica;',
    replace: `this.copied = (one) => (this.#own = { ...this.#own, copied: [...this.#own.copied, one] });
      return region !== null; const { member, operational } = this.#init.replica;`,
    given: [UNCONFIRMED_DROPS, EARLY_TESTS, ALWAYS_GIVES_UP, UNANNOUNCED],
  },
  {
    name: 'copier: a block of a dead source is skipped',
    seed: 7_650_099,
    variation: 39,
    on: 'labels',
    file: 'packages/block-device/src/lost-block.ts',
    find: 'for (const source of sources)',
    replace: 'for (const source of [])',
  },
  {
    ...UNREPAIRED_FIRST_LEG,
    name: 'repair: a bad sector that only the probe of the first leg has met stays',
    seed: 11_436_318,
    variation: 28,
    on: 'all faults and labels',
  },
];
