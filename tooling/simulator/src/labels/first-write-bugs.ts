import { change, type Mutation } from '../mutate.js';
import { UNGUARDED_FIRST_WRITES } from '../undone-mends.js';

/** Bugs that give a leg data which its own log does not know, or make a forced start copy unused regions. */
export const FIRST_WRITE_BUGS: readonly Mutation[] = [
  {
    ...UNGUARDED_FIRST_WRITES,
    name: 'first write: it reaches a leg whose copy has failed',
    seed: 107_500_003,
    on: 'labels',
  },
  {
    ...change('cluster/src/image/image-writer.ts', 'this.isAheadOfLeg ?', 'false ?'),
    name: "first write: a cluster's writer lets it pass",
    seed: 108_500_002,
    variation: 2,
    on: 'shared labels',
  },
  {
    ...change('legs/src/labels/copy-session.ts', 'session.hasNewRegions ||=', 'void'),
    name: 'first write: it reaches a leg that could not join',
    seed: 2_911_520_004,
    on: 'all faults and labels',
  },
  {
    ...change('cluster/src/node/kernel-requests.ts', ' || this.#isImageAheadOfLeg', ''),
    name: 'first write: it passes in a region that its node holds',
    seed: 3_012_500_061,
    variation: 62,
    on: 'all faults and shared labels',
  },
  {
    ...change('cluster/src/node/io-completions.ts', 'found !== null && subject === null', 'false'),
    name: 'first write: a reconnect after a forced start takes all regions for written',
    seed: 2_912_500_025,
    variation: 119,
    on: 'all faults and shared labels',
  },
  {
    ...change(
      'legs/src/labels/copy-content.ts',
      'clean & unwritten;',
      'copies.reduce((bits, [a, b]) => bits | (a[word] & ~b[word]), 0);',
    ),
    name: 'first write: an interrupted copy of the log cleans a region that was not made equal',
    seed: 3_507_505_010,
    on: 'labels',
  },
  {
    ...change('legs/src/labels/first-writes.ts', 'this.#access.onUnprepared?.([], batch)', ''),
    name: 'first write: a region that no source could read becomes clean',
    seed: 12_112_000_202,
    on: 'all faults and shared labels',
  },
  {
    ...change('daemon/src/logs/failed-flushes.ts', 'await mayHaveFailedFsync(this.#init)', 'false'),
    name: 'failed fsync: a FLUSH fails after it',
    seed: 12_411_530_080,
    on: 'all faults and labels',
  },
  {
    ...change('daemon/src/logs/labelled-start.ts', 'facts.isHeld || this.#hasLostMarks ||', 'true ||'),
    name: 'failed fsync: a table in use is held, and its FLUSH waits for ever',
    seed: 12_411_530_093,
    on: 'all faults and labels',
  },
  {
    ...change('daemon/src/devices/table-permits.ts', 'permit?.startsWith(GUARDS_MARKS) === true', 'false'),
    name: 'failed fsync: a lost state makes all regions written',
    seed: 12_411_530_001,
    on: 'all faults and labels',
  },
];
