import type { Mutation } from './mutate.js';

/** Planted bugs of fencing. */
export const FENCE_BUGS: readonly Mutation[] = [
  {
    name: 'fencing: confirm wrongly, though the fence device has failed',
    file: 'packages/daemon/src/fencing/fencing.ts',
    seed: 2_000_021,
    on: 'fencing',
    find: 'await confirm({ nodeId, lostAtMs: inquiry.lostAtMs });',
    replace: 'await confirm({ nodeId, lostAtMs: inquiry.lostAtMs }).catch(() => {});',
  },
  {
    name: 'fencing: recover while the fence device is late',
    file: 'packages/daemon/src/fencing/gate.ts',
    seed: 2_000_021,
    on: 'fencing',
    find: 'if (isHeld) steering.recoveryHolds.add(HOLD);',
    replace: 'if (false) steering.recoveryHolds.add(HOLD);',
  },
];
