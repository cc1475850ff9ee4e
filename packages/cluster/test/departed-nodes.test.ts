import { expect, it } from 'vitest';
import { checkState } from '../src/agreed/state-invariants.js';
import { TAME_NETWORK } from '../src/group/chances.js';
import type { SimulatedMember } from '../src/group/member.js';
import { SimulatedNetwork } from '../src/group/network.js';
import { Topic } from '../src/membership/notes.js';
import { randomFrom } from './group-random.js';
import { MemberHost } from './member-host.js';

/** Node 3 has marked region 5, and has lost its daemon. `upToDate`: the nodes that can apply a departure. */
function withAbsentNode(upToDate: readonly number[]) {
  const network = new SimulatedNetwork({ nodes: [1, 2, 3], random: randomFrom(1), chances: TAME_NETWORK });
  const world = { foundings: 0 };
  const up = (nodeId: number): MemberHost => {
    const host = new MemberHost(network, world, nodeId, nodeId, nodeId);
    if (upToDate.includes(nodeId)) host.notes.publish(Topic.DEPARTURES, {});
    host.join();
    network.run(20_000);
    return host;
  };
  const [writer, other, absent] = [up(1), up(2), up(3)];
  absent.mark([5]);
  network.run(20_000);
  network.killMember(absent.group as SimulatedMember);
  network.run(20_000);
  /** A mark sends what waits in the outbox. */
  const nodesAfterSending = (): number[][] => {
    for (const host of [writer, other]) host.mark([9]);
    network.run(20_000);
    for (const { state } of [writer, other]) checkState(state);
    return [writer, other].map(({ state }) => [...state.nodes.keys()].sort());
  };
  return { writer, other, nodesAfterSending };
}

it('the writer removes an absent node on all members, and its marks become suspect', () => {
  const { writer, other, nodesAfterSending } = withAbsentNode([1, 2]);
  expect(writer.member.absentNodes).toEqual([3]);
  expect(other.member.removeAbsent(3)).toBe(false);
  expect(writer.member.removeAbsent(3)).toBe(true);
  expect(nodesAfterSending()).toEqual([
    [1, 2],
    [1, 2],
  ]);
  expect(other.state.suspect.get(5)).toBe(true);
});

it('the node stays beside a daemon that is too old', () => {
  const { writer, nodesAfterSending } = withAbsentNode([1]);
  expect(writer.member.removeAbsent(3)).toBe(false);
  for (const nodeIds of nodesAfterSending()) expect(nodeIds).toEqual([1, 2, 3]);
});

it('a node that takes part is not removed', () => {
  const { writer, nodesAfterSending } = withAbsentNode([1, 2]);
  expect(writer.member.removeAbsent(2)).toBe(true);
  for (const nodeIds of nodesAfterSending()) expect(nodeIds).toEqual([1, 2, 3]);
});
