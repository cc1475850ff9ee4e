import { describe, expect, it } from 'vitest';
import { TAME_NETWORK } from '../src/group/chances.js';
import { SimulatedNetwork } from '../src/group/network.js';
import { Topic } from '../src/membership/notes.js';
import { randomFrom } from './group-random.js';
import { MemberHost } from './member-host.js';

const SEEDS = Array.from({ length: 60 }, (_, i) => i + 1);

/** Node 3 says hello and stalls. Meanwhile node 1 joins, and takes the place of the donor. Returns node 3. */
function joinBesideNewDonor(seed: number, hasNote: boolean): MemberHost {
  const network = new SimulatedNetwork({ nodes: [1, 2, 3], random: randomFrom(seed), chances: TAME_NETWORK });
  const world = { foundings: 0 };
  const rest = () => network.run(20_000);
  const up = (nodeId: number): MemberHost => {
    const host = new MemberHost(network, world, nodeId, nodeId, nodeId);
    if (nodeId !== 3 || hasNote) host.notes.publish(Topic.LEGS, {});
    host.joinRefusal = (joiner) => (host.notes.received(Topic.LEGS).has(joiner) ? null : 'no note');
    host.join();
    return host;
  };
  const founder = up(2);
  rest();
  const joiner = up(3);
  network.run(seed);
  network.pauseMember(joiner.group!);
  rest();
  up(1);
  rest();
  founder.group!.leaveNow();
  rest();
  network.resumeMember(joiner.group!);
  rest();
  return joiner;
}

describe('a donor that has just joined', () => {
  it('lets a node in whose notes were sent before that', () => {
    for (const seed of SEEDS) {
      const { refusedBecause, member } = joinBesideNewDonor(seed, true);
      expect([refusedBecause, member.operational], `seed ${seed}`).toEqual([null, true]);
    }
  });

  it('lets no node in that has none', () => {
    for (const seed of SEEDS)
      expect(joinBesideNewDonor(seed, false).refusedBecause, `seed ${seed}`).toBe('no note');
  });
});
