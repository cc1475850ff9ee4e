import { STALE_LEGS_LAST, UNGATED_REBUILDS } from '../labels/variants.js';
import {
  change,
  EARLY_COUNT,
  EARLY_FULL_COUNT,
  EARLY_TESTS,
  FAILING_STAND_IN,
  type Mutation,
  NEVER_TENTATIVE,
  ONE_PAGE_TEST,
  UNCHECKED_BARE_END,
  UNCHECKED_CORE_END,
  UNCHECKED_SHARED_END,
  UNCOPIED_HELD_READS,
  UNCOUNTED_CORE_WRITES,
  UNRECORDED_SURVIVORS,
} from '../mutate.js';
import { EARLY_NOT_IN_SYNC, SHOWN_DURING_SWAP, UNNOTICED_REMOVAL } from '../undone-mends.js';

const DEGRADED: Pick<Mutation, 'on' | 'needs'> = {
  on: 'dead legs',
  needs: (world) => world.losesCachesDegraded === true,
};

/** As `given`: a leg takes long to report a lost cache to the failover, so that tables often end meanwhile. */
const SLOW_FAILED_FLUSH = change(
  'daemon/src/failover/leg-probe.ts',
  'await flush([leg]);',
  'await flush([leg]).catch((error) => new Promise((_, reject) => setTimeout(() => reject(error), 800)));',
);

/** Planted bugs that lose the only report of a lost cache. */
export const CACHE_BUGS: readonly Mutation[] = [
  {
    ...change('daemon/src/local-failover/probe-legs.ts', 'if (recorded?.inTable !== 1)', 'if (false)'),
    ...DEGRADED,
    name: "caches: ignore a leg that fails the failover's own flush",
    seed: 1_401_012,
  },
  {
    ...UNCHECKED_BARE_END,
    ...DEGRADED,
    name: 'caches: end a bare table without a check',
    seed: 1_401_123,
    variation: 41,
    given: [...FAILING_STAND_IN, ...UNRECORDED_SURVIVORS, ONE_PAGE_TEST],
  },
  {
    ...UNCHECKED_CORE_END,
    ...DEGRADED,
    name: "caches: end a core log's table without a check",
    seed: 1_402_034,
    given: UNCOUNTED_CORE_WRITES,
  },
  {
    ...UNCHECKED_SHARED_END,
    ...DEGRADED,
    on: 'shared dead legs',
    name: 'caches: end a bare table without a check (cluster)',
    seed: 3_401_118,
    given: [EARLY_COUNT, EARLY_TESTS, NEVER_TENTATIVE],
  },
  {
    ...change('daemon/src/cluster/legs/leg-coordinator.ts', 'this.#follower.reporter.inherit(report);', ';'),
    ...DEGRADED,
    on: 'shared dead legs',
    name: 'caches: forget the report of a daemon that has left',
    seed: 3_402_717,
    given: [SHOWN_DURING_SWAP, EARLY_NOT_IN_SYNC, NEVER_TENTATIVE],
  },
  {
    ...change(
      'daemon/src/cluster/legs/follower.ts',
      'if (failed.length > 0) return this.#awaitDrop',
      'if (false) return this.#awaitDrop',
    ),
    ...DEGRADED,
    on: 'shared dead legs',
    name: 'caches: resume with a failed leg whose drop is put off',
    seed: 3_402_717,
    given: [SHOWN_DURING_SWAP, EARLY_NOT_IN_SYNC, NEVER_TENTATIVE],
  },
  {
    ...change('daemon/src/local-failover/table-events.ts', 'if (isSyncEventDue(this.#seen))', 'if (false)'),
    ...DEGRADED,
    name: 'caches: take a failed fsync after a restart for the end of the resync',
    seed: 1_404_325,
    given: UNRECORDED_SURVIVORS,
  },
  {
    ...change('daemon/src/local-failover/served-legs.ts', '() => this.failures.flushesEnded', '() => null'),
    ...DEGRADED,
    name: "caches: end a table during the failover's flush",
    seed: 1_401_072,
    given: SLOW_FAILED_FLUSH,
  },
  {
    ...change('daemon/src/logs/labelled-start.ts', '...facts.former, isOnRecord: true', '...facts.former'),
    ...DEGRADED,
    on: 'labels',
    name: 'caches: forget the survivors under a held table',
    seed: 7_411_186,
    // The first variant fails reads by itself, so the second excuses those.
    given: [
      UNCOPIED_HELD_READS,
      change('tooling/simulator/src/dead-legs/sound-legs.ts', 'if (!recordsLegs(site)) return', 'return'),
      ...STALE_LEGS_LAST,
      ...UNGATED_REBUILDS,
    ],
  },
  {
    ...EARLY_FULL_COUNT,
    ...DEGRADED,
    name: 'caches: end a resync under an fsync',
    seed: 1_401_053,
    given: [UNNOTICED_REMOVAL, ...FAILING_STAND_IN],
  },
  {
    name: 'the kernel forgets that all legs have failed an fsync',
    seed: 1_961_535,
    on: 'dead legs',
    file: 'packages/daemon/src/local-failover/leg-status-watch.ts',
    find: 'this.#init.mirror.acknowledgesFailed === false',
    replace: 'false',
  },
  {
    ...EARLY_TESTS,
    name: 'caches: test the legs while another node still writes',
    on: 'shared dead legs',
    seed: 3_402_080,
    variation: 52,
  },
  {
    ...change('daemon/src/hot-extents/local-writes.ts', 'loseHotLetters()', 'giveUp()'),
    name: 'caches: keep a pulled first leg complete after hot writes',
    on: 'labels',
    seed: 7_120_081,
  },
  {
    ...change('daemon/src/local-failover/equal-legs.ts', 'isComplete(leg) &&', ''),
    name: 'take the stale legs of the previous core log for sources',
    seed: 1_000_237,
    on: 'dead legs',
    needs: ({ kind, legCount }) => kind === 'core' && legCount > 2,
  },
  {
    ...change('daemon/src/cluster/legs/follower.ts', ' && !endsHalt', ''),
    name: 'let a node start while another ends its halt with a pulled disk',
    seed: 17_510_365_463,
    on: 'all faults and shared dead legs',
  },
  {
    ...change('daemon/src/local-failover/table-starts.ts', 'mirror.failures.unflushed.length > 0', 'false'),
    name: "end a core log's rebuild after its target has failed a flush",
    seed: 17_713_409_402,
    on: 'dead log and dead legs',
  },
  {
    ...change('daemon/src/cluster/legs/follower.ts', 'this.isRemoved = table === null;', ''),
    name: 'let a table that is being removed copy, while no node knows the legs',
    seed: 17_804_337_475,
    on: 'dead log and shared dead legs',
  },
  {
    ...change('daemon/src/requests/image-owner.ts', 'if (isBeginning && (', 'if (false && ('),
    name: 'give the image to two tables that reconnect at once',
    seed: 17_209_013_452,
    on: 'all faults and dead legs',
  },
];
