import { expect, it } from 'vitest';
import { decide, type ReceivedHello } from '../src/membership/decide.js';
import { HelloRound } from '../src/membership/hello-round.js';
import type { Hello } from '../src/membership/messages.js';
import { RingView } from '../src/membership/ring-view.js';
import { GEOMETRY } from './member-host.js';

const AGREED = { nodeId: 1, seq: 8 };
const JOINER_NONCE = 5;

const NEWCOMER: Hello = {
  bootId: '1'.padStart(32, '0'),
  geometry: GEOMETRY,
  membersDigest: 0,
  state: null,
  gone: new Map(),
  needs: [],
  undecided: [],
  joiners: new Map(),
  lastRing: 0,
  wasOut: false,
  timedOut: false,
};

/** Is back, and had announced a snapshot for node 2 when it left. */
const DONOR: Hello = {
  ...NEWCOMER,
  state: { agreedRing: AGREED, position: 7, hashHigh: 1, hashLow: 1 },
  needs: [2],
  joiners: new Map([[2, JOINER_NONCE]]),
  lastRing: AGREED.seq,
  wasOut: true,
};

it.each([
  ['still waits for a state', { nonce: JOINER_NONCE, lastRing: 0 }, false],
  ['does so, and had another one before', { nonce: JOINER_NONCE, lastRing: AGREED.seq - 4 }, false],
  ['took part in the ring in which it was sent', { nonce: JOINER_NONCE, lastRing: AGREED.seq }, true],
  ['took part in a later ring', { nonce: JOINER_NONCE, lastRing: AGREED.seq + 4 }, true],
  ['has begun another life', { nonce: JOINER_NONCE + 1, lastRing: 0 }, true],
])('the state of a donor that is back, where the joiner %s', (_, { nonce, lastRing }, doubtful) => {
  const hellos = new Map<number, ReceivedHello>([
    [1, { hello: DONOR, nonce: 9, pid: 1 }],
    [2, { hello: { ...NEWCOMER, lastRing }, nonce, pid: 1 }],
  ]);
  const decision = decide(hellos, { nodeId: 1, seq: AGREED.seq + 12 }, [1, 2]);
  expect(decision).toMatchObject({ kind: 'continue', doubtful });
});

it.each([
  ['had the previous ring to themselves', { seq: 16, nodes: [1, 3], isQuorate: true }, {}, true],
  ['had no quorum there', { seq: 16, nodes: [1, 3], isQuorate: false }, {}, false],
  ['shared it with that node', { seq: 16, nodes: [1, 2, 3], isQuorate: true }, {}, false],
  ['may have missed a ring since', { seq: 12, nodes: [1, 3], isQuorate: true }, {}, false],
  ['include a restarted daemon', { seq: 16, nodes: [1, 3], isQuorate: true }, { wasOut: true }, false],
  [
    'saw an undecided ring with that node',
    { seq: 16, nodes: [1, 3], isQuorate: true },
    { undecided: [2] },
    false,
  ],
])('node 2 is back without its state, and the others %s', (_, before, third, hadOwnQuorum) => {
  const ring = new RingView();
  ring.announced({ nodeId: 1, seq: before.seq }, before.nodes, before.isQuorate, AGREED);
  ring.announced({ nodeId: 1, seq: 20 }, [1, 2, 3], true, AGREED);
  const round = new HelloRound(ring, NEWCOMER.bootId, GEOMETRY);
  const stayed: Hello = { ...DONOR, joiners: new Map(), wasOut: false };
  for (const [at, hello] of [stayed, NEWCOMER, { ...stayed, ...third }].entries())
    round.receive({ nodeId: at + 1, pid: 1 }, at, { ...hello, membersDigest: ring.membersDigest });
  expect(round.decide(true)).toMatchObject({ doubtful: true });
  expect(round.hadOwnQuorum).toBe(hadOwnQuorum);
});
