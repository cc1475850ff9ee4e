import { Presence } from '@dmlog/cluster/internal';
import { expect, it, vi } from 'vitest';
import { ReplicaIo } from '../src/cluster/replicas/replica-io.js';

it('reports legs that differ after the loss of a node, though the table was reloaded during the comparison', () => {
  const nodes = new Map([[2, { nodeId: 2, bootId: 1, presence: Presence.ABSENT }]]);
  const notes = { revision: 0, publish: () => {}, received: () => [] };
  const legsSeen = vi.fn();
  let table = 'old';
  const checkLegs = (done: (outcome: string) => void): void => {
    table = 'new';
    done('lost');
  };
  const io = new ReplicaIo({
    replica: {
      image: { imageBytes: 0 },
      member: { self: { nodeId: 1 }, ring: { seq: 4 } },
      mirror: 'live',
      state: { nodes },
      controls: { notes },
      legsSeen,
    },
    io: { checkLegs, whenServing: () => {} },
    allocateImage: () => new Uint8Array(),
    table: () => table,
    step: (run: (effects: string) => void) => run('effects'),
  } as unknown as ConstructorParameters<typeof ReplicaIo>[0]);
  io.afterStep();
  nodes.delete(2);
  io.afterStep();
  expect(legsSeen).toHaveBeenCalledExactlyOnceWith(true, 'effects');
});
