import type { Mutation } from '../mutate.js';

const READ_PATH = 'packages/daemon/src/read-path/read-path.ts';

/** Planted bugs of direct reads. */
export const READ_BUGS: readonly Mutation[] = [
  {
    name: 'read path: lose a leg after the acknowledgement',
    seed: 1_000_068,
    file: READ_PATH,
    on: 'dead legs',
    find: 'if (isChange && this.#mayBeDirect) {',
    replace: 'if (false) {',
  },
  {
    name: 'read path: lose a leg after the acknowledgement (cluster)',
    seed: 3_000_126,
    file: READ_PATH,
    on: 'shared dead legs',
    find: "return this.#path === 'direct' || this.#path === 'unknown';",
    replace: 'return false;',
  },
  {
    name: 'read path: gain a leg before the copy has ended',
    seed: 1_000_005,
    file: 'packages/daemon/src/read-path/local-reads.ts',
    on: 'dead legs',
    find: '.filter(({ staleSince }) => staleSince === null)',
    replace: '',
  },
  {
    name: 'read path: gain a leg before the copy has ended (cluster)',
    seed: 3_000_003,
    file: 'packages/daemon/src/cluster-legs/shared-reads.ts',
    on: 'shared dead legs',
    find: '    if (care.mayHaveFailedLeg) return',
    replace: `    const devices = recorded.devices.map((leg) => ({ ...leg, staleSince: null }));
    if (!care.mayHaveFailedLeg) return verdictOf({ ...recorded, devices }, null);
    return`,
  },
  {
    name: 'read path: exchange an indirect path in one step',
    seed: 1_000_693,
    file: 'packages/daemon/src/read-path/plan.ts',
    on: 'dead legs',
    find: "return path === 'indirect' ? 'suspend' : 'exchange';",
    replace: "return 'exchange';",
  },
  {
    name: "read path: overlook a dead daemon's command",
    seed: 1_000_679,
    file: READ_PATH,
    on: 'dead legs',
    find: 'this.#shell.isAlone()',
    replace: 'true',
  },
  {
    name: 'read path: keep a table in which a leg has failed',
    seed: 1_000_826,
    file: READ_PATH,
    on: 'dead legs',
    find: 'this.#isSpent = failed.length > 0;',
    replace: '',
  },
  {
    name: 'read path: insist on a table that the kernel refuses',
    seed: 1_001_062,
    file: READ_PATH,
    on: 'dead legs',
    find: 'performance.now() + REFUSED_MS',
    replace: '0',
  },
  {
    name: 'read path: let the kernel forget a failed fsync after a restart',
    seed: 1_001_201,
    file: 'packages/daemon/src/legs/served-legs.ts',
    on: 'dead legs',
    find: 'this.#areLettersDue = isFoundAgain &&',
    replace: 'this.#areLettersDue = false &&',
  },
  {
    name: 'read path: answer requests while a sector is rewritten',
    seed: 1_000_100,
    file: READ_PATH,
    on: 'dead legs',
    find: 'this.#afterRewrite = deferred;',
    replace: '',
  },
];
