import type { Mutation } from '../mutate.js';

const LOCAL = 'all faults and dead legs';
const SHARED = 'all faults and shared dead legs';

/** Bugs that only the runs with all faults find. */
export const ALL_FAULT_BUGS: readonly Mutation[] = [
  {
    name: 'all faults: a bare mirror without its state writes one leg unrecorded',
    seed: 9_000_006,
    on: LOCAL,
    file: 'packages/daemon/src/local-failover/served-legs.ts',
    find: 'this.#init.hasDisks === true',
    replace: 'this.#disk?.hasLostState !== true',
  },
  {
    name: 'all faults: the drop of one of three bare legs leaves only the first complete',
    seed: 9_002_002,
    on: LOCAL,
    file: 'packages/daemon/src/local-failover/survivor-check.ts',
    find: ' || outlivesFailure',
    replace: '',
  },
  {
    name: 'all faults: the kernel copies for a table whose failure was lost with the state',
    seed: 9_005_127,
    on: LOCAL,
    file: 'packages/daemon/src/logs/served-log.ts',
    find: '&& this.#awaitsReload',
    replace: '&& false',
  },
  {
    name: 'all faults: a complete leg becomes stale in favour of a pulled one',
    seed: 9_030_650,
    on: LOCAL,
    file: 'packages/daemon/src/resync/local-resync.ts',
    find: '(await arePulled([0]))',
    replace: 'false',
  },
  {
    name: 'all faults: a removal forgets a lost cache that an earlier flush has met',
    seed: 11_030_538,
    on: 'all faults and labels',
    file: 'packages/daemon/src/local-failover/survivor-check.ts',
    find: 'survivors.length === table.filter(isComplete).length',
    replace: 'found.alive.length === table.filter(isComplete).length',
  },
  {
    name: 'all faults: a halted node without its state never resumes',
    seed: 10_000_091,
    on: SHARED,
    file: 'packages/daemon/src/cluster/legs/follower.ts',
    find: 'this.state.isSuspending ||= isToReplace;',
    replace: '',
  },
  {
    name: 'all faults: a rebuilt leg is read directly before it is on record as complete',
    seed: 10_020_332,
    on: SHARED,
    file: 'packages/daemon/src/cluster/legs/shared-reads.ts',
    find: 'directive.isTentative === true',
    replace: 'false',
  },
  {
    name: 'all faults: a sync count overtakes the event of a failed fsync',
    seed: 9_440_054,
    on: LOCAL,
    file: 'packages/daemon/src/leg-health/count-guard.ts',
    find: 'isDue ? await',
    replace: 'false ? await',
  },
  {
    name: 'all faults: a repeated query of the status voids the letters',
    seed: 9_030_124,
    on: LOCAL,
    file: 'packages/daemon/src/local-failover/sync-count.ts',
    find: 'this.#init.letters.eventReads.lastQuietRead <=',
    replace: '0 <=',
  },
  {
    name: 'all faults: a held table leaves one leg complete',
    seed: 9_030_965,
    on: LOCAL,
    file: 'packages/daemon/src/resync/local-resync.ts',
    find: 'hasHeldWrites === true',
    replace: 'false',
  },
  {
    name: 'all faults: a disk that is pulled after the check leaves one leg complete',
    seed: 9_440_235,
    on: LOCAL,
    file: 'packages/daemon/src/resync/local-resync.ts',
    find: "endCheck === 'sure'",
    replace: 'false',
  },
  {
    name: 'all faults: an interrupted first start records no legs',
    seed: 10_030_070,
    on: SHARED,
    file: 'packages/daemon/src/cluster/replicas/judge-founder.ts',
    find: 'if (isBlank &&',
    replace: 'if (false &&',
  },
];
