import { expect, it } from 'vitest';
import { EntryType, entry } from '../src/agreed/entries.js';
import { ReplicatedState } from '../src/agreed/state.js';
import { PreviousState } from '../src/membership/previous-state.js';

const BROUGHT = [entry(EntryType.BROUGHT_MARKS, [1, 2])];
const RING = { nodeId: 1, seq: 8 };

it('the next member of a node sends the history that the last one had abandoned, once in a ring', () => {
  const last = new PreviousState({}, () => BROUGHT);
  last.abandon(new ReplicatedState(8), RING);
  const next = new PreviousState({ abandoned: last.entries }, () => []);
  expect([next.takeUnsent(false, RING), next.takeUnsent(false, RING)]).toEqual([BROUGHT, null]);
  next.end();
  expect(next.entries).toEqual([]);
});
