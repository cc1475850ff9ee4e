import { describe, expect, it } from 'vitest';
import { checkState } from '../src/agreed/state-invariants.js';
import { TAME_NETWORK } from '../src/group/chances.js';
import { SimulatedNetwork } from '../src/group/network.js';
import { randomFrom } from './group-random.js';
import { GEOMETRY, MemberHost } from './member-host.js';

/** Two nodes, none of which is in the log's group yet. */
function twoNodes() {
  const network = new SimulatedNetwork({ nodes: [1, 2], random: randomFrom(1), chances: TAME_NETWORK });
  const world = { foundings: 0 };
  const [one, two] = [1, 2].map((node) => new MemberHost(network, world, node, node, node)) as [
    MemberHost,
    MemberHost,
  ];
  return { network, world, one, two };
}

/** It waits for somebody who does not come, and not for ever: then it goes on and believes nothing. */
function expectDoubtAfterWaiting(network: SimulatedNetwork, back: MemberHost): void {
  expect([back.member.phase, back.member.waits]).toEqual(['introducing', true]);
  back.member.stopWaiting();
  back.flush();
  network.run(10_000);
  expect(back.member.operational).toBe(true);
  expect(back.state.suspect.count).toBe(GEOMETRY.regionCount);
}

it('who comes back while the others leave goes on without them, though he has heard them take part', () => {
  const { network, world, one, two } = twoNodes();
  for (const host of [one, two]) {
    host.join();
    network.run(10_000);
  }
  const left = one.member.history;
  network.killMember(one.group as NonNullable<typeof one.group>);
  network.run(10_000);

  const back = new MemberHost(network, world, 1, 1, 3, GEOMETRY, left);
  back.join();
  const group = back.group as NonNullable<typeof back.group>;
  network.pauseMember(group);
  two.mark([5]);
  network.run(10_000);
  two.group?.leaveNow();
  network.run(10_000);
  network.resumeMember(group);
  network.run(10_000);

  // The other one may have let its kernel write: it is waited for, and not for ever.
  expectDoubtAfterWaiting(network, back);
});

describe('a donor whose daemon dies before it hears that the joiner has its snapshot', () => {
  /**
   * Node 1 has founded the log, and has just sent its snapshot to node 2, which took part or not when node
   * 1's daemon died.
   */
  function donorGone({ joinerGoesOn }: { joinerGoesOn: boolean }) {
    const { network, world, one, two } = twoNodes();
    one.join();
    network.run(10_000);
    const group = one.group as NonNullable<typeof one.group>;
    const send = group.send.bind(group);
    // Otherwise the process ends before the pieces have left it.
    group.send = (bytes) => (one.member.counters.snapshotsSent > 0 && !joinerGoesOn) || send(bytes);
    two.join();
    while (one.member.counters.snapshotsSent === 0) network.step();
    network.pauseMember(group);
    network.run(10_000);
    expect(two.member.phase).toBe(joinerGoesOn ? 'active' : 'joining');
    const left = one.member.history;
    expect(left?.state.nodes.has(2)).toBe(false);
    network.killMember(group);
    const back = new MemberHost(network, world, 1, 1, 3, GEOMETRY, left);
    return { network, world, two, back };
  }

  it('waits for that one when it is back, and believes nothing if he does not come with what he knows', () => {
    const { network, two, back } = donorGone({ joinerGoesOn: true });
    network.run(10_000);
    two.mark([5]);
    network.run(10_000);
    expect([...two.writing]).toEqual([5]);
    two.group?.leaveNow();
    network.run(10_000);
    back.join();
    network.run(10_000);
    expectDoubtAfterWaiting(network, back);
  });

  it('… nor if he comes without it', () => {
    const { network, world, two, back } = donorGone({ joinerGoesOn: true });
    network.run(10_000);
    two.group?.leaveNow();
    network.run(10_000);
    back.join();
    network.run(10_000);
    new MemberHost(network, world, 2, 2, 4).join();
    network.run(10_000);
    expect(back.member.operational).toBe(true);
    expect(back.state.suspect.count).toBe(GEOMETRY.regionCount);
  });

  it('goes on at once, with all that it believes, if that one still waits for a state', () => {
    const { network, two, back } = donorGone({ joinerGoesOn: false });
    network.run(10_000);
    back.join();
    network.run(10_000);
    expect([back.member.operational, two.member.operational]).toEqual([true, true]);
    expect(back.state.suspect.count).toBe(0);
  });
});

it('who comes back goes on at once, alone, if whoever wanted its state took part, or left without it', () => {
  const network = new SimulatedNetwork({ nodes: [1, 2], random: randomFrom(1), chances: TAME_NETWORK });
  const world = { foundings: 0 };
  const one = new MemberHost(network, world, 1, 1, 1);
  one.join();
  network.run(10_000);
  for (const leavesEarly of [false, true]) {
    const two = new MemberHost(network, world, 2, 2, leavesEarly ? 3 : 2);
    two.join();
    const { snapshotsSent } = one.member.counters;
    while (one.member.counters.snapshotsSent === snapshotsSent) network.step();
    if (!leavesEarly) network.run(10_000);
    two.group?.leaveNow();
    network.run(10_000);
  }
  const left = one.member.history;
  network.killMember(one.group as NonNullable<typeof one.group>);
  network.run(10_000);
  const back = new MemberHost(network, world, 1, 1, 4, GEOMETRY, left);
  back.join();
  network.run(10_000);
  expect([back.member.operational, back.state.suspect.count]).toEqual([true, 0]);
});

it('who has given its history up for one that then leaves founds the log with what its kernel believes and writes', () => {
  const network = new SimulatedNetwork({ nodes: [1, 2, 3], random: randomFrom(1), chances: TAME_NETWORK });
  const world = { foundings: 0 };
  const [one, two] = [1, 2].map((node) => new MemberHost(network, world, node, node, node)) as [
    MemberHost,
    MemberHost,
  ];
  for (const host of [one, two]) {
    host.join();
    network.run(10_000);
  }
  one.mark([5]);
  network.run(10_000);
  network.partition([[1], [2, 3]]);
  network.run(10_000);
  two.mark([7]);
  network.run(10_000);
  const group = two.group as NonNullable<typeof two.group>;
  const send = group.send.bind(group);
  // It goes before its state has left it.
  group.send = (bytes) => two.member.counters.snapshotsSent > 0 || send(bytes);
  network.heal();
  for (let step = 0; step < 10_000 && one.member.phase !== 'joining'; step++) network.step();
  group.leaveNow();
  network.run(10_000);

  expect([one.member.operational, world.foundings]).toEqual([true, 2]);
  // A FLUSH waits for that message.
  expect(one.toldIn).toBeGreaterThan(0);
  const { state } = one;
  // Nothing is in sync there, and its kernel may take everything for that: nobody may recover anything before
  // its table was reloaded.
  expect([state.inSync.count, state.work.count, state.givenUp.count]).toEqual([0, 0, GEOMETRY.regionCount]);
  expect([...state.needReload]).toEqual([1]);
  expect(state.nodes.get(1)?.marks.get(5)).toBe(true);
  checkState(state);
});
