import { expect, it } from 'vitest';
import { RingView } from '../src/membership/ring-view.js';

it.each([
  ['the next ring', true, 13, false],
  ['a ring with a node that was alone once', true, 14, false],
  ['a ring after one that it did not see', true, 17, true],
  ['the next ring after one without quorum', false, 13, true],
])('a node of ring 9 gets %s', (_, hadQuorum, seq, mayHaveMissed) => {
  const ring = new RingView();
  const first = { nodeId: 1, seq: 9 };
  ring.announced(first, [1, 2], hadQuorum, first);
  ring.announced({ nodeId: 1, seq }, [1, 2, 3], true, first);
  expect(ring.mayHaveMissedRing).toBe(mayHaveMissed);
  ring.agreed();
  expect(ring.mayHaveMissedRing).toBe(false);
});
