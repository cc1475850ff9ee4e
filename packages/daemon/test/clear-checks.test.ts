import { setImmediate as nextTurn } from 'node:timers/promises';
import { Presence } from '@dmlog/cluster/internal';
import { expect, it, vi } from 'vitest';
import { ClearChecks } from '../src/cluster/replicas/clear-checks.js';

/** Node 1 has asked node 2, which has a note and has not confirmed. */
function asking(formerRing?: number) {
  const nodes = new Map([1, 2].map((nodeId) => [nodeId, { nodeId, bootId: 'b', presence: Presence.LIVE }]));
  const texts = new Map([[2, JSON.stringify({ asks: null, confirms: [] })]]);
  const notes = { revision: 0, publish: () => {}, received: () => texts };
  const member = { self: { nodeId: 1 }, ring: { seq: 8 } };
  const replica = { member, mirror: 'live', operational: true, state: { nodes }, controls: { notes } };
  const check = vi.fn<(done: (isChecked: boolean) => void) => void>();
  const onNodeLost = vi.fn();
  const former =
    formerRing === undefined ? null : { state: { nodes: new Map() }, agreedRing: { seq: formerRing } };
  const init = { replica, former, onNodeLost, check, wake: () => {} };
  const checks = new ClearChecks(init as unknown as ConstructorParameters<typeof ClearChecks>[0]);
  const done = vi.fn();
  checks.afterStep();
  checks.ask(done);
  const step = async (): Promise<void> => {
    notes.revision++;
    checks.afterStep();
    await nextTurn();
  };
  return { replica, nodes, texts, check, done, step, onNodeLost };
}

it('does not wait for an older daemon, which has no note', async () => {
  const { texts, done, step } = asking();
  await step();
  expect(done).not.toHaveBeenCalled();
  texts.clear();
  await step();
  expect(done).toHaveBeenCalledExactlyOnceWith(true);
});

it('waits for the check after the loss of a node, whose note goes before the next ring begins', async () => {
  const { replica, nodes, texts, check, done, step } = asking();
  texts.clear();
  replica.operational = false;
  await step();
  nodes.delete(2);
  replica.operational = true;
  await step();
  expect(done).not.toHaveBeenCalled();
  check.mock.calls[0]?.[0](true);
  await step();
  expect(done).toHaveBeenCalledExactlyOnceWith(true);
});

it.each([
  [8, 0],
  [4, 1],
])('a daemon that was last in ring %i and returns to ring 8 suspects %i lost nodes', async (ring, count) => {
  const { step, onNodeLost } = asking(ring);
  await step();
  expect(onNodeLost).toHaveBeenCalledTimes(count);
});
