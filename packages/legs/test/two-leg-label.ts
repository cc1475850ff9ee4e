import type { Label } from '../src/labels/label.js';
import type { Layout } from '../src/labels/layout.js';

export const LEGS = ['a', 'b'].map((digit) => digit.repeat(32));

/** Of a new local mirror on {@link LEGS}, without a witness. The caller sets `leg`. */
export const twoLegLabel = (layout: Layout): Label => ({
  ...{ ...layout, mirror: '1'.repeat(32), leg: '', name: 'm', isClustered: false, hasOldData: false },
  ...{ sequence: 0, epoch: 1, settled: 1, tags: ['0'.repeat(16)], owner: null },
  ...{ legs: LEGS.map((id) => ({ id, state: 'member', epoch: 1 })) },
  ...{ witness: null, witnessSince: 1, witnessDevice: null },
});
