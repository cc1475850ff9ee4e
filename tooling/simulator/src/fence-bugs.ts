import type { Mutation } from './mutate.js';

/** Planted bugs of fencing. */
export const FENCE_BUGS: readonly Mutation[] = [
  {
    name: 'fencing: confirm wrongly, though the fence device has failed',
    file: 'packages/daemon/src/cluster/fencing/fencing.ts',
    seed: 2_000_692,
    variation: 11,
    on: 'fencing',
    find: 'await confirm({ nodeId, lostAtMs: inquiry.lostAtMs });',
    replace: 'await confirm({ nodeId, lostAtMs: inquiry.lostAtMs }).catch(() => {});',
  },
  {
    name: 'fencing: a founder does not wait for a node that was lost during its join',
    file: 'packages/cluster/src/membership/agreement.ts',
    seed: 2_540_140,
    on: 'fencing',
    find: 'if (lost.length > 0) core.listener.lost?.(lost);',
    replace: '',
  },
  {
    name: 'fencing: the image is written beside a lost writer',
    file: 'packages/daemon/src/cluster/fencing/gate.ts',
    seed: 14_302_000_004,
    on: 'fencing',
    find: ' || this.#mayHaveLostWriter',
    replace: '',
  },
  {
    name: 'fencing: a read that the group waits for is not repeated after a hold',
    file: 'packages/cluster/src/image/image-writer.ts',
    seed: 14_702_000_121,
    on: 'fencing',
    find: 'this.wantsSubject && !this.#readIsVoid',
    replace: 'false',
  },
];
