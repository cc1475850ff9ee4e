import { RegionBitmap } from '@dmlog/bitmap';
import { expect, it } from 'vitest';
import { TAME_NETWORK } from '../src/group/chances.js';
import type { SimulatedMember } from '../src/group/member.js';
import { SimulatedNetwork } from '../src/group/network.js';
import { randomFrom } from './group-random.js';
import { GEOMETRY, MemberHost, REGIONS } from './member-host.js';

/**
 * The daemons of nodes 1 and 2 have died, and node 1 had region 7 marked. Node 3 has gone on, and has left.
 * Now all three are back, node 3 without a state. `older`: that node's daemon cannot compare.
 */
function returned(older: number | null = null, regionCount = REGIONS) {
  const disk = { ...GEOMETRY, kind: 'disk', regionCount } as const;
  const network = new SimulatedNetwork({ nodes: [1, 2, 3, 4], random: randomFrom(1), chances: TAME_NETWORK });
  const world = { foundings: 0 };
  const reads: number[] = [];
  let nonces = 0;
  const start = (nodeId: number, before?: MemberHost): MemberHost => {
    const host = new MemberHost(network, world, nodeId, nodeId, ++nonces, disk, before?.member.history);
    if (nodeId !== older) host.compare = () => void reads.push(nodeId);
    host.join();
    return host;
  };
  const [one, two, three] = [start(1), start(2), start(3)] as const;
  network.run(10_000);
  one.mark([7]);
  network.run(10_000);
  for (const { group } of [one, two]) network.pauseMember(group as SimulatedMember);
  for (const { group } of [one, two]) network.killMember(group as SimulatedMember);
  network.run(10_000);
  three.group?.leaveNow();
  network.run(10_000);
  const back = [start(1, one), start(2, two)] as const;
  network.run(10_000);
  const hosts = [...back, start(3)];
  network.run(10_000);
  /** Answers the last read. */
  const answer = (reply: (member: MemberHost['member']) => void): void => {
    const host = hosts[(reads.at(-1) as number) - 1] as MemberHost;
    reply(host.member);
    host.flush();
    network.run(10_000);
  };
  const readFails = (): void => answer((member) => member.cannotCompare());
  const imageShows = (...dirty: number[]): void => {
    const clean = new RegionBitmap(regionCount);
    clean.fill(true);
    for (const region of dirty) clean.clear(region);
    answer((member) => member.compared(clean));
  };
  return { network, hosts, reads, start, imageShows, readFails };
}

const doubtsOf = ({ state }: MemberHost): number[] =>
  Array.from({ length: state.regionCount }, (_, region) => region).filter((region) =>
    state.suspect.get(region),
  );

it('all members doubt what one of them finds dirty on the image, and what their state has dirty', () => {
  const { hosts, reads, imageShows } = returned();
  expect(reads).toEqual([1]);
  expect(hosts.map(({ member }) => member.phase)).toEqual(Array(3).fill('introducing'));
  imageShows(5);
  expect(hosts.map(doubtsOf)).toEqual(Array(3).fill([5, 7]));
  expect(new Set(hosts.map(({ state }) => state.hash.high)).size).toBe(1);
});

it.each([4095, 4096, 10_000])('no clean region between %i dirty ones comes into doubt', (count) => {
  const dirty = Array.from({ length: count }, (_, i) => 2 * i + 1);
  const { hosts, imageShows } = returned(null, 30_000);
  imageShows(...dirty);
  expect(hosts.map((host) => doubtsOf(host).join())).toEqual(Array(3).fill(dirty.join()));
});

it('the image is read again after the members have changed', () => {
  const { network, hosts, reads, start, imageShows } = returned();
  const all = [...hosts, start(4)];
  network.run(10_000);
  expect(reads).toEqual([1, 1]);
  imageShows(6);
  expect(all.map(doubtsOf)).toEqual(Array(4).fill([6, 7]));
});

it.each([1, 2, 3, 40])('members take turns, and the read after %i failed ones counts for all', (failures) => {
  const { hosts, reads, imageShows, readFails } = returned();
  for (let i = 0; i < failures; i++) readFails();
  expect(reads).toEqual(Array.from({ length: failures + 1 }, (_, i) => (i % 3) + 1));
  imageShows(5);
  expect(hosts.map(doubtsOf)).toEqual(Array(3).fill([5, 7]));
});

/** Node 3 hangs as a new ring begins, and the other members' wait for it runs out. */
function withSilentMember(mustCompare: boolean) {
  const group = returned();
  const { network, hosts } = group;
  const silent = hosts[2]?.group as SimulatedMember;
  network.pauseMember(silent);
  network.crashNode(4);
  network.run(10_000);
  const others = hosts.slice(0, 2);
  const timeOut = (): void => {
    for (const host of others) {
      host.mustCompare = mustCompare;
      host.member.stopWaiting();
      host.flush();
    }
    network.run(10_000);
  };
  timeOut();
  return { ...group, others, silent, timeOut };
}

it('all regions are in doubt if a member is silent', () => {
  expect(withSilentMember(false).others.map(({ state }) => state.suspect.count)).toEqual([REGIONS, REGIONS]);
});

it('members that must compare wait until the silent member is killed', () => {
  const { network, others, silent, timeOut, imageShows } = withSilentMember(true);
  expect(others.map(({ member }) => member.phase)).toEqual(['introducing', 'introducing']);
  network.killMember(silent);
  network.run(10_000);
  timeOut();
  imageShows(5);
  expect(others.map(doubtsOf)).toEqual(Array(2).fill([5, 7]));
});

it.each([1, 2, 3])('all regions are in doubt if the daemon of node %i is older', (older) => {
  const { hosts, reads } = returned(older);
  expect(reads).toEqual([]);
  expect(hosts.map(({ state }) => state.suspect.count)).toEqual(Array(3).fill(REGIONS));
});
