import type { Replica } from '@dmlog/cluster';
import { emptyReport } from '@dmlog/legs/internal';
import { expect, it, vi } from 'vitest';
import { FollowerState } from '../src/cluster/legs/follower-state.js';
import { Resumers } from '../src/cluster/legs/resumers.js';

/** Node 1, after node 2 has reported that it resumes. */
function observer() {
  const member = { self: { nodeId: 1 }, ringNodes: [1, 2] };
  const onRing = vi.fn();
  const replica = { member, state: null, controls: { onRing } } as unknown as Replica;
  const kept = new FollowerState(null);
  const resumers = new Resumers(replica, kept);
  resumers.update(new Map([[2, { ...emptyReport(), resumes: true }]]));
  return { member, onRing, resumers, restart: () => new Resumers(replica, kept) };
}

it('waits for a daemon that leaves while it resumes, also after a restart', () => {
  const { resumers, restart } = observer();
  expect(resumers.absent).toEqual([]);
  for (const one of [resumers, restart()]) {
    one.update(new Map());
    expect(one.absent).toEqual([2]);
  }
});

it('does not wait for a daemon that leaves after its resume', () => {
  const { resumers } = observer();
  resumers.update(new Map([[2, emptyReport()]]));
  resumers.update(new Map());
  expect(resumers.absent).toEqual([]);
});

it('leaves such a node to the fencing once it is out of the ring', () => {
  const { resumers, member, onRing } = observer();
  member.ringNodes = [1];
  resumers.update(new Map());
  resumers.update(new Map());
  expect(onRing.mock.calls).toEqual([[[2]]]);
  expect(resumers.absent).toEqual([]);
});
