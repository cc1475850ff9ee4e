import { beforeEach, describe, expect, it } from 'vitest';
import { checkState } from '../src/agreed/state-invariants.js';
import { TAME_NETWORK } from '../src/group/chances.js';
import type { SimulatedMember } from '../src/group/member.js';
import { SimulatedNetwork } from '../src/group/network.js';
import { MESSAGE_VERSION } from '../src/membership/messages.js';
import { randomFrom } from './group-random.js';
import { MemberHost } from './member-host.js';

/** Another process in a log's group, on a node that has a daemon. It hears everything, and can repeat it. */
describe("another process on a member's node", () => {
  let network: SimulatedNetwork;
  let hosts: MemberHost[];
  let incarnations: number;
  const world = { foundings: 0 };

  const rest = () => network.run(20_000);

  function up(node: number): MemberHost {
    const host = new MemberHost(network, world, node, node, ++incarnations);
    hosts.push(host);
    host.join();
    rest();
    return host;
  }

  function intrude(node: number) {
    const heard: Uint8Array[] = [];
    const ignore = () => {};
    const group = network.join(node, 'log', {
      deliver: (_sender, bytes) => {
        heard.push(bytes.slice());
      },
      confchg: ignore,
      ring: ignore,
      drain: ignore,
      died: ignore,
    });
    rest();
    return { group, heard };
  }

  /** What all participants say of a region; they hold one state. */
  function isDirty(region: number): boolean {
    const states = hosts.map(({ state }) => state);
    expect(new Set(states.map(({ hash, position }) => `${position} ${hash.high} ${hash.low}`)).size).toBe(1);
    for (const state of states) checkState(state);
    return states.every(({ clean }) => !clean.get(region));
  }

  beforeEach(() => {
    network = new SimulatedNetwork({ nodes: [1, 2, 3], random: randomFrom(1), chances: TAME_NETWORK });
    world.foundings = 0;
    incarnations = 0;
    hosts = [];
  });

  it.each([1, 2, 3])(
    'on node %i cannot clean a region that is being written by repeating an old word',
    (node) => {
      for (const id of [1, 2, 3]) up(id);
      const { group, heard } = intrude(node);
      const writer = hosts[node - 1] as MemberHost;
      // Said by that node itself, and by another: both would count as its own.
      for (const host of hosts) {
        heard.length = 0;
        host.mark([5]);
        rest();
        host.unmark([5]);
        rest();
        expect(isDirty(5)).toBe(false);
        writer.mark([5]);
        rest();
        const before = hosts.map(
          ({ state, member }) => [state.position, member.counters.unreadable] as const,
        );
        const repeated = heard.slice();
        expect(repeated.length).toBeGreaterThan(2);
        for (const bytes of repeated) group.send(bytes);
        rest();
        expect(isDirty(5)).toBe(true);
        expect(hosts.map(({ state, member }) => [state.position, member.counters.unreadable])).toEqual(
          before.map(([position, unreadable]) => [position, unreadable + repeated.length]),
        );
        writer.unmark([5]);
        rest();
      }
    },
  );

  it('cannot say hello in its name, in no ring', () => {
    for (const id of [1, 2, 3]) up(id);
    const { group, heard } = intrude(2);
    for (let ring = 0; ring < 3; ring++) {
      heard.length = 0;
      network.loseToken(1);
      for (let step = 0; step < 2000 && network.step(); step++) {
        for (const bytes of heard.splice(0)) if (step < 500) group.send(bytes);
      }
      rest();
      for (const { member } of hosts) expect(member.phase).toBe('active');
      (hosts[1] as MemberHost).mark([ring]);
      rest();
      expect(isDirty(ring)).toBe(true);
    }
  });

  it.each(['leaves', 'dies'])("that %s takes nothing of the node's with it", (ends) => {
    for (const id of [1, 2]) up(id);
    const [one, two] = hosts as [MemberHost, MemberHost];
    const { group } = intrude(2);
    two.mark([5]);
    rest();
    // Joins while the process is there, and hears of the daemon by the snapshot alone.
    const three = up(3);
    if (ends === 'leaves') group.leaveNow();
    else network.killMember(group);
    rest();
    expect(isDirty(5)).toBe(true);
    expect(one.state.suspect.get(5)).toBe(false);
    expect(three.state.nodes.get(2)?.presence).toBe(two.state.nodes.get(1)?.presence);
    two.mark([6]);
    rest();
    expect(isDirty(6)).toBe(true);
    expect(two.writing.has(6)).toBe(true);
    two.unmark([5, 6]);
    rest();
    expect([isDirty(5), isDirty(6)]).toEqual([false, false]);
  });

  it("that leaves after the node's daemon has died says nothing of its kernel", () => {
    for (const id of [1, 2, 3]) up(id);
    const [one, two] = hosts as [MemberHost, MemberHost];
    const { group } = intrude(2);
    two.mark([5]);
    rest();
    // A ring without quorum comes to no decision: what became of the others is said in the next.
    network.setExpectedVotes(9);
    network.loseToken(1);
    rest();
    network.killMember(two.group as SimulatedMember);
    rest();
    group.leaveNow();
    rest();
    network.setExpectedVotes(3);
    rest();
    expect(one.member.operational).toBe(true);
    expect(one.state.nodes.get(2)?.marks.get(5)).toBe(true);
  });

  it("of a newer version is ignored, unless it has taken the daemon's place", () => {
    for (const id of [1, 2]) up(id);
    const [one, two] = hosts as [MemberHost, MemberHost];
    const { group, heard } = intrude(2);
    one.mark([5]);
    rest();
    const newer = heard[0] as Uint8Array;
    newer[4] = MESSAGE_VERSION + 1;
    group.send(newer);
    rest();
    expect(hosts.map(({ refusedBecause }) => refusedBecause)).toEqual([null, null]);
    expect(isDirty(5)).toBe(true);
    network.killMember(two.group as SimulatedMember);
    rest();
    group.send(newer);
    rest();
    expect(one.refusedBecause).toBe('node 2 uses a newer version of the protocol: upgrade this daemon');
  });
});
