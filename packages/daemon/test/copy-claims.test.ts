import { join } from 'node:path';
import type { Replica } from '@dmlog/cluster';
import { Presence } from '@dmlog/cluster/internal';
import { withCopied } from '@dmlog/legs/internal';
import pino from 'pino';
import { expect, it } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { CopyClaims } from '../src/cluster/resync/copy-claims.js';
import { RuntimeRecord } from '../src/state/runtime-record.js';

/** Nodes 1 and 2. Their notes wait until `deliver` orders them. */
function group() {
  const nodes = new Map([1, 2].map((nodeId) => [nodeId, { nodeId, presence: Presence.LIVE as Presence }]));
  const state = { nodes, givenUp: { count: 9 } };
  const heard = new Map<number, string>();
  const unsent: [number, string][] = [];
  const running = new Map<number, CopyClaims>();
  const directory = scratchDirectory();
  let revision = 0;
  const step = (): void => {
    revision++;
    for (const claims of running.values()) claims.afterStep();
  };
  const withoutState = new Set<number>();
  const start = (nodeId: number): CopyClaims => {
    const notes = {
      get revision() {
        return revision;
      },
      received: () => heard,
      publish: (_: number, note: object) => unsent.push([nodeId, JSON.stringify(note)]),
    };
    const replica = {
      controls: { notes },
      state,
      member: { self: { nodeId } },
      mirror: 'live',
      operational: true,
    };
    const kept = new RuntimeRecord(join(directory, `${nodeId}`), 'boot', pino({ level: 'silent' }));
    const claims = new CopyClaims({
      replica: replica as unknown as Replica,
      kept,
      unfenced: () => [],
      hasLostState: () => withoutState.has(nodeId),
    });
    running.set(nodeId, claims);
    claims.afterStep();
    return claims;
  };
  const deliver = (): void => {
    for (const [nodeId, text] of unsent.splice(0)) heard.set(nodeId, text);
    step();
  };
  const setPresence = (nodeId: number, presence: Presence): void => {
    nodes.set(nodeId, { nodeId, presence });
    if (presence === Presence.ABSENT) heard.delete(nodeId);
    step();
  };
  /** Whether the node is to copy the region, once its claim has been ordered. */
  const ask = (claims: CopyClaims, region: number): boolean => {
    claims.claim(region);
    deliver();
    return claims.claim(region);
  };
  return { state, withoutState, start, deliver, setPresence, ask };
}

it('of two nodes that need a region one copies it, and the other adopts that copy', () => {
  const { start, deliver, ask } = group();
  const [low, high] = [start(1), start(2)];
  expect([high.claim(5), low.claim(5)]).toEqual([false, false]);
  deliver();
  expect([low.claim(5), high.claim(5)]).toEqual([false, false]);
  deliver();
  expect([high.claim(5), low.claim(5)]).toEqual([false, true]);
  low.copied(5);
  deliver();
  expect([high.isCopied(5), ask(high, 5), high.isCopied(5)]).toEqual([false, false, true]);
});

it('the lower node waits for a copy that has begun, and for no other region', () => {
  const { start, ask } = group();
  const [low, high] = [start(1), start(2)];
  expect([ask(high, 5), ask(low, 5), ask(low, 6)]).toEqual([true, false, true]);
});

it('a region that a dead daemon had copied is not copied again, by any node or by its successor', () => {
  const { start, deliver, setPresence, ask } = group();
  const [low, high] = [start(1), start(2)];
  for (const region of [5, 6]) {
    ask(high, region);
    high.copied(region);
  }
  deliver();
  setPresence(2, Presence.ABSENT);
  expect([ask(low, 5), low.isCopied(5), ask(low, 7)]).toEqual([false, true, true]);
  expect(start(2).isCopied(6)).toBe(true);
});

it('a daemon that has never heard an absent node waits for it', () => {
  const { start, setPresence, ask } = group();
  setPresence(2, Presence.ABSENT);
  const low = start(1);
  expect(ask(low, 5)).toBe(false);
  setPresence(2, Presence.LIVE);
  expect(ask(low, 5)).toBe(true);
});

it('the copies are forgotten when no region is given up any more', () => {
  const { state, start, deliver } = group();
  const low = start(1);
  low.copied(5);
  state.givenUp.count = 0;
  deliver();
  expect([low.isCopied(5), start(1).isCopied(5)]).toEqual([false, false]);
});

it('all nodes know of lost claims until no region is given up, also after a reload and a restart', () => {
  const { state, withoutState, start, deliver } = group();
  const low = start(1);
  withoutState.add(2);
  const high = start(2);
  expect([low.areLost, high.areLost]).toEqual([false, true]);
  deliver();
  withoutState.clear();
  deliver();
  const restarted = start(1);
  expect([restarted.areLost, high.areLost]).toEqual([true, true]);
  state.givenUp.count = 0;
  deliver();
  deliver();
  state.givenUp.count = 1;
  deliver();
  expect([restarted.areLost, high.areLost, start(2).areLost]).toEqual([false, false, false]);
});

it('a skipped region is released, and no other node takes it for copied', () => {
  const { state, start, deliver, ask } = group();
  const [low, high] = [start(1), start(2)];
  ask(low, 5);
  low.skip(5);
  deliver();
  expect([low.isCopied(5), ask(high, 5), high.isCopied(5)]).toEqual([true, true, false]);
  state.givenUp.count = 0;
  deliver();
  expect(low.isCopied(5)).toBe(false);
});

it('a full list loses its oldest region, unless the kernel may be writing that', () => {
  const full = Array.from({ length: 4096 }, (_, region) => region);
  expect([false, true].map((isMarked) => withCopied(full, 9999, () => isMarked)[0])).toEqual([1, 0]);
});
