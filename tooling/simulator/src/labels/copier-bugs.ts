import type { Mutation } from '../mutate.js';

const COPIER = 'packages/daemon/src/cluster/resync/shared-copier.ts';
const PLAN = 'packages/legs/src/cluster/copy-plan.ts';

/** Few regions are given up otherwise. */
const ALWAYS_GIVES_UP: Mutation = {
  name: 'each region that a read waits for is given up',
  file: COPIER,
  find: 'if (this.#canResync(plan) && copies',
  replace: "if (!isWrite && copies.isDue(region)) return 'giving-up'; if (this.#canResync(plan) && copies",
};

/** Bugs in the copies of clusterd. */
export const COPIER_BUGS: readonly Mutation[] = [
  {
    name: "copier: the kernel copies a cluster's rebuild",
    seed: 8_650_023,
    on: 'shared labels',
    file: COPIER,
    find: 'suitsCopier(parameters);',
    replace: 'false;',
  },
  {
    name: 'copier: a read does not wait for its region',
    seed: 8_650_056,
    on: 'shared labels',
    file: PLAN,
    find: 'complete.length > 1 &&',
    replace: 'false &&',
  },
  {
    name: 'copier: a suspend does not wait for the copies',
    seed: 8_650_010,
    on: 'shared labels',
    file: COPIER,
    find: 'if (!this.isBusy) return false;',
    replace: 'return false;',
  },
  {
    name: 'copier: a given-up region is read before the stale legs have it',
    seed: 8_650_037,
    on: 'shared labels',
    file: COPIER,
    find: 'isWrite || this.#unleased.has(region) ?',
    replace: 'true ?',
    given: ALWAYS_GIVES_UP,
  },
];
