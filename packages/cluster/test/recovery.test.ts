import { RegionBitmap } from '@dmlog/bitmap';
import { describe, expect, it } from 'vitest';
import { type Entry, EntryType } from '../src/agreed/entries.js';
import { ReplicatedState } from '../src/agreed/state.js';
import { ClusterEffects } from '../src/cluster-effects.js';
import { Commits } from '../src/node/commits.js';
import { Recovery } from '../src/node/recovery.js';

it('nothing is handed out that is being given back: whoever gets it next may recover it at the same time', () => {
  const state = new ReplicatedState(4);
  const node = state.meet(1, '1'.padStart(32, '0'));
  state.ready(node, 1);
  state.resumed(node);
  state.lease(node, 4, -1);
  const recovery = new Recovery();
  const effects = new ClusterEffects();
  const submitted: number[] = [];
  const ask = (seq: number) =>
    recovery.ask(state, 1, seq, 0, effects, (entries: readonly Entry[]) => {
      submitted.push(...entries.map(({ type }) => type));
      return 8;
    });
  recovery.releases(7);
  ask(1);
  expect([recovery.handedOut, submitted]).toEqual([-1, [EntryType.LEASE]]);
  state.release(node);
  recovery.applied(state, 1, 7, effects);
  expect([recovery.handedOut, effects.pairs]).toEqual([-1, []]);
  state.lease(node, 4, -1);
  recovery.applied(state, 1, 8, effects);
  expect([recovery.handedOut, effects.pairs]).toEqual([0, [{ seq: 1, port: 0, first: 1, second: 0 }]]);
});

it('what waits for the end of that is handed out at once where the group was lost meanwhile', () => {
  const recovery = new Recovery();
  const effects = new ClusterEffects();
  const state = new ReplicatedState(4);
  const node = state.meet(1, '1'.padStart(32, '0'));
  state.ready(node, 1);
  state.resumed(node);
  state.lease(node, 4, -1);
  recovery.releases(7);
  recovery.interrupt(effects);
  recovery.ask(state, 1, 1, 0, effects, () => 1);
  expect(recovery.handedOut).toBe(0);
});

it.each([
  ['waits for the lease of a region that the node held before it joined', 0, []],
  ['does not wait for the lease of another region', 3, [7]],
])('a FLUSH %s', (_, region, answeredAtOnce) => {
  const state = new ReplicatedState(4);
  const other = state.meet(2, '2'.padStart(32, '0'));
  state.ready(other, 1);
  state.resumed(other);
  state.lease(other, 1, -1);
  const held = new RegionBitmap(4);
  held.set(region);
  const commits = new Commits();
  commits.awaitLeases(held);
  expect(commits.wait(7, 0)).toBe(true);
  const answered: number[] = [];
  commits.settle(state, 1, 1, (seq) => answered.push(seq));
  expect(answered).toEqual(answeredAtOnce);
  state.release(other);
  commits.settle(state, 1, 1, (seq) => answered.push(seq));
  expect([answered, commits.isEmpty]).toEqual([[7], true]);
});

describe('while the daemon copies a region', () => {
  function copying(isDaemonCopying: boolean, holds = new Set<string>()) {
    const state = new ReplicatedState(4);
    const node = state.meet(1, '1'.padStart(32, '0'));
    state.ready(node, 1);
    state.resumed(node);
    state.lease(node, 2, -1);
    const recovery = new Recovery(holds, () => isDaemonCopying);
    recovery.copying.add(0);
    return { state, recovery, effects: new ClusterEffects() };
  }

  it.each([
    [true, -1],
    [false, 1],
  ])('the kernel never gets that region (the daemon goes on: %s)', (goesOn, handedOut) => {
    const { state, recovery, effects } = copying(goesOn);
    recovery.ask(state, 1, 1, 0, effects, () => 1);
    expect(recovery.handedOut).toBe(handedOut);
  });

  it('neither a hold nor a suspend gives its lease back', () => {
    const { state, recovery, effects } = copying(false, new Set(['fence']));
    const submitted: Entry[] = [];
    recovery.ask(state, 1, 1, 0, effects, (entries) => submitted.push(...entries));
    expect([submitted, recovery.stop(state, 1, effects)]).toEqual([[], false]);
  });

  it('the lease of that region outlasts its giving up, until the copy has ended', () => {
    const { state, recovery, effects } = copying(true);
    state.bringGivenUp(0);
    state.broughtAll();
    recovery.applied(state, 1, 0, effects);
    expect(recovery.hasAnnouncements).toBe(false);
    recovery.endCopy(state, 1, 0);
    expect(recovery.announcement(state, 1, true).map(({ words }) => [...words])).toEqual([[0]]);
  });

  it('the loss of the group voids the copy, and the next state learns of it', () => {
    const { state, recovery, effects } = copying(true);
    recovery.interrupt(effects);
    expect([recovery.areCopiesVoid, recovery.underWay]).toEqual([true, [0]]);
    recovery.endCopy(state, 1, 0);
    expect([recovery.areCopiesVoid, recovery.uncopied(state, 1)]).toEqual([false, [0, 1]]);
  });

  it('a lease that arrives after the kernel has taken over is handed out only when the kernel asks', () => {
    const { state, recovery, effects } = copying(false);
    recovery.leases(7);
    recovery.applied(state, 1, 7, effects);
    expect(recovery.handedOut).toBe(-1);
  });
});
