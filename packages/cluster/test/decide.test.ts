import { expect, it } from 'vitest';
import { decide, type ReceivedHello } from '../src/membership/decide.js';
import type { Hello } from '../src/membership/messages.js';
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
