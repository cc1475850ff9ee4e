/** Planted bugs that the seeds of `drawStaleLegFault` find. */
import type { Mutation } from '../mutate.js';

export const STALE_LEG_BUGS: readonly Mutation[] = [
  {
    name: 'stale leg: a writer settles an epoch that no other node knows',
    seed: 8_570_027,
    on: 'shared labels',
    file: 'packages/legs/src/labels/log-copies.ts',
    find: 'if (leaves) await this.#propose(session.label);',
    replace: '',
  },
  {
    name: 'stale leg: a node that was out of the group needs no witness',
    seed: 8_575_038,
    on: 'shared labels',
    file: 'packages/daemon/src/cluster/replicas/judge-founder.ts',
    find: 'isRead && needsProof &&',
    replace: 'false &&',
  },
  {
    name: 'stale leg: a held table calls a region in sync without a source',
    seed: 7_570_001,
    on: 'labels',
    file: 'packages/daemon/src/logs/held-table-queries.ts',
    find: 'log.sources.length === 0) return null;',
    replace: 'log.sources.length === 0) return [];',
  },
  {
    name: 'stale leg: its log is trusted if the source dies between two reads',
    seed: 7_570_001,
    on: 'labels',
    file: 'packages/daemon/src/devices/labelled-store.ts',
    find: 'id === null || !present.includes(id)',
    replace: 'id === null',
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
    name: 'stale leg: reads enter the mirror after the early answers of a lost daemon',
    seed: 7_570_690,
    on: 'labels',
    file: 'packages/daemon/src/read-path/local-reads.ts',
    find: '&& this.#log.hasLostState',
    replace: '&& false',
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
];
