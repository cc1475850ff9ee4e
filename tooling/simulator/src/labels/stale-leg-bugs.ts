/** Planted bugs that the seeds of `drawStaleLegFault`, `drawAbsentNodeFault` and `drawLateFailure` find. */
import type { Mutation } from '../mutate.js';
import {
  EARLIER_FOUNDING_READ,
  READS_WITHOUT_STATE,
  UNCLAIMED_IMAGE,
  UNCONFIRMED_DROPS,
  UNDRAINED_LEGS,
  UNPROVEN_RETURNS,
  UNTESTED_SOURCES,
} from '../undone-mends.js';

export const STALE_LEG_BUGS: readonly Mutation[] = [
  {
    ...UNCONFIRMED_DROPS,
    name: 'stale leg: a writer settles an epoch that no other node knows',
    seed: 8_570_027,
    on: 'shared labels',
  },
  {
    ...UNPROVEN_RETURNS,
    name: 'stale leg: a node that was out of the group needs no witness',
    seed: 8_575_038,
    on: 'shared labels',
  },
  {
    name: 'stale leg: a held table calls a region in sync without a source',
    seed: 7_570_050,
    on: 'labels',
    file: 'packages/daemon/src/logs/held-table-queries.ts',
    find: 'log.sources.length === 0) return null;',
    replace: 'log.sources.length === 0) return [];',
  },
  {
    name: 'stale leg: a drop ignores a leg that fails during its record',
    seed: 11_570_887,
    on: 'all faults and labels',
    file: 'packages/daemon/src/local-failover/leg-changer.ts',
    find: 'late.length > 0 &&',
    replace: 'false &&',
  },
  {
    ...READS_WITHOUT_STATE,
    name: 'stale leg: reads enter the mirror after the early answers of a lost daemon',
    seed: 7_570_690,
    on: 'labels',
  },
  {
    name: 'stale leg: the kernel writes one of two sources before that is on record',
    seed: 7_572_302,
    on: 'labels',
    file: 'packages/daemon/src/resync/local-resync.ts',
    find: 'isLabelled: mirror.labelled !== undefined,',
    replace: '',
  },
  {
    name: 'a writer cleans what a lost node has marked before its fencing',
    seed: 8_576_215,
    on: 'shared labels',
    file: 'packages/cluster/src/image/image-writer.ts',
    find: '(isOutdated || !this.#wasHeld)',
    replace: 'true',
  },
  {
    ...EARLIER_FOUNDING_READ,
    name: 'a founder goes on with a read from an earlier ring',
    seed: 12_567_356,
    on: 'all faults and shared labels',
  },
  {
    ...UNTESTED_SOURCES,
    name: 'read order: a cluster ignores it for a region that it cannot copy',
    seed: 8_580_027,
    on: 'shared labels',
  },
  {
    ...UNDRAINED_LEGS,
    name: 'read order: a source is tested before the earlier I/O has ended',
    seed: 8_585_026,
    on: 'shared labels',
  },
  {
    name: 'next table: a halted node takes its reconnect for a resume',
    seed: 8_580_034,
    on: 'shared labels',
    file: 'packages/cluster/src/node/clustered-log.ts',
    find: '&& this.#isLoadedInHalt',
    replace: '&& false',
  },
  {
    name: 'next table: a held query misses the source that it holds',
    seed: 7_577_366,
    on: 'labels',
    file: 'packages/daemon/src/devices/labelled-store.ts',
    find: '!live.includes(one)',
    replace: 'false',
  },
  {
    ...UNCLAIMED_IMAGE,
    name: "stale leg: a replaced table writes its clean bits under the next table's record",
    seed: 11_575_252,
    on: 'all faults and labels',
  },
];
