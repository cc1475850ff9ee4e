import { expect, it } from 'vitest';
import { TAME_NETWORK } from '../src/group/chances.js';
import type { SimulatedMember } from '../src/group/member.js';
import { SimulatedNetwork } from '../src/group/network.js';
import { randomFrom } from './group-random.js';
import { GEOMETRY, MemberHost } from './member-host.js';

const STEPS_MAX = 10_000;

it('a member sends its abandoned history again if the receiving daemon has died', () => {
  const network = new SimulatedNetwork({ nodes: [1, 2, 3], random: randomFrom(1), chances: TAME_NETWORK });
  const world = { foundings: 0 };
  let nonces = 0;
  const start = (nodeId: number, before?: MemberHost): MemberHost => {
    const host = new MemberHost(network, world, nodeId, nodeId, ++nonces, GEOMETRY, before?.member.history);
    host.join();
    return host;
  };
  const [receiver, returning] = [start(1), start(3)];
  network.run(STEPS_MAX);
  network.partition([[1, 2], [3]]);
  network.run(STEPS_MAX);
  network.heal();
  for (let i = 0; i < STEPS_MAX && receiver.member.phase === 'active'; i++) network.step();
  network.pauseMember(receiver.group as SimulatedMember);
  network.run(STEPS_MAX);
  // The returning member must not found the log before the daemon is back.
  network.pauseMember(returning.group as SimulatedMember);
  network.killMember(receiver.group as SimulatedMember);
  network.run(STEPS_MAX);
  const restarted = start(1, receiver);
  network.run(STEPS_MAX);
  network.resumeMember(returning.group as SimulatedMember);
  network.run(STEPS_MAX);
  expect([world.foundings, returning.member.phase]).toEqual([1, 'active']);
  expect(restarted.state.givenUp.count).toBe(0);
});
