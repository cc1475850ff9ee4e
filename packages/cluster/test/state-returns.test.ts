import { RegionBitmap } from '@dmlog/bitmap';
import { expect, it } from 'vitest';
import { EntryType, forRuns } from '../src/agreed/entries.js';
import { Presence } from '../src/agreed/node-state.js';
import { ReplicatedState } from '../src/agreed/state.js';
import { checkState } from '../src/agreed/state-invariants.js';
import { mergeHistories } from '../src/membership/merge-histories.js';

const REGIONS = 8;
const BOOTS = ['1', '2', '3'].map((id) => id.padStart(32, '0')) as [string, string, string];

/** A state with everything in sync under two live nodes; the third is coming back. */
function stateOfTwo() {
  const state = new ReplicatedState(REGIONS);
  const all = new ReplicatedState(REGIONS).work;
  state.begin(all);
  const nodes = [1, 2].map((id) => {
    const node = state.meet(id, BOOTS[id - 1] as string);
    state.ready(node, 1);
    state.resumed(node);
    return node;
  });
  return { state, nodes, third: state.meet(3, BOOTS[2], true) };
}

/**
 * Region 5 was given up; the first node was reloaded since, the second, whose kernel writes it on one leg, is
 * suspended.
 */
function oneLegSuspended() {
  const { state, nodes } = stateOfTwo();
  const [one, two] = nodes as [(typeof nodes)[0], (typeof nodes)[0]];
  state.nodeDown(3);
  state.bringGivenUp(5);
  state.broughtAll();
  state.suspended(one, false);
  state.resumed(one);
  state.suspended(two, true);
  return { state, two };
}

it('a region that the kernel of a returning node writes on one leg is read from no other, and recovered after all were reloaded', () => {
  const { state, nodes, third } = stateOfTwo();
  const dirtied: number[] = [];
  state.watcher = {
    dirtied: (region) => dirtied.push(region),
    cleaned: () => {},
    returned: () => {},
    wroteLate: () => {},
  };
  state.bringGivenUp(5);
  state.broughtAll();
  checkState(state);
  expect([state.inSync, state.clean, state.work, state.suspect].map((one) => one.get(5))).toEqual([
    false,
    false,
    false,
    false,
  ]);
  expect(state.givenUp.get(5)).toBe(true);
  expect(dirtied).toEqual([5]);
  state.ready(third, 1);
  state.reconnected(third);
  expect(third.presence).toBe(Presence.LIVE);
  for (const node of [...nodes, third]) {
    expect(state.work.get(5)).toBe(false);
    state.suspended(node, false);
    state.resumed(node);
    checkState(state);
  }
  expect(state.work.get(5)).toBe(true);
});

/** Region 4 is work, and leased to the first node; then it is given up. */
function leasedAndGivenUp() {
  const { state, nodes, third } = stateOfTwo();
  const [one] = nodes as [(typeof nodes)[0]];
  state.bringDoubt(4);
  state.broughtAll();
  for (const node of [...nodes, third]) {
    state.suspended(node, false);
    state.resumed(node);
  }
  state.lease(one, 1, 4);
  expect(state.leased.get(4)).toBe(true);
  state.bringGivenUp(4);
  state.broughtAll();
  checkState(state);
  return { state, one };
}

it("a region that is given up while a live kernel recovers it is nobody's work, and writes wait until that has ended", () => {
  const { state, one } = leasedAndGivenUp();
  const now = () => [state.lessee(4), state.work.get(4), state.givenUp.get(4)];
  expect(now()).toEqual([one.nodeId, false, true]);
  state.synced(one, [4]);
  checkState(state);
  expect(now()).toEqual([0, false, true]);
});

it('… and nobody waits for one whose daemon is gone', () => {
  const { state, one } = leasedAndGivenUp();
  state.daemonDown(one.nodeId);
  checkState(state);
  expect([state.lessee(4), state.givenUp.get(4)]).toEqual([0, true]);
});

it('nothing is read from another leg, or recovered, while a kernel takes part of which nobody knows what it writes on one', () => {
  const { state, nodes, third: stranger } = stateOfTwo();
  const [one] = nodes as [(typeof nodes)[0]];
  state.mark(one, [5]);
  state.ready(stranger, 1, true);
  state.reconnected(stranger);
  checkState(state);
  expect([state.inSync.count, state.suspect.count, state.givenUp.count]).toEqual([0, 0, REGIONS]);
  // Who has a region marked reads both of its legs.
  expect([4, 5].map((region) => state.isReadElsewhere(region, stranger.nodeId))).toEqual([false, true]);
  expect(state.isReadElsewhere(5, one.nodeId)).toBe(false);
  for (const node of [...nodes, stranger]) {
    expect(state.work.count).toBe(0);
    state.suspended(node, false);
    state.resumed(node);
  }
  expect([state.work.count, state.believed.count]).toEqual([REGIONS, 0]);
});

it('a kernel that resumes the table it had writes on one leg what it wrote on one leg before: that is no reload', () => {
  const { state, two } = oneLegSuspended();
  expect([state.work.get(5), [...state.needReload]]).toEqual([false, [2]]);
  state.reconnected(two);
  expect([state.work.get(5), [...state.needReload]]).toEqual([false, [2]]);
  state.suspended(two, true);
  state.resumed(two);
  expect([state.work.get(5), [...state.needReload]]).toEqual([true, []]);
  checkState(state);
});

it("a suspended kernel that has to be reloaded is waited for after its daemon's death, until its machine dies", () => {
  const { state, two } = oneLegSuspended();
  state.daemonDown(2);
  expect([state.work.get(5), two.presence]).toEqual([false, Presence.ABSENT]);
  state.nodeDown(2);
  expect(state.work.get(5)).toBe(true);
});

it('of what was given up, a node brings along as such what its kernel may write on one leg, and the rest as doubts', () => {
  const { state } = stateOfTwo();
  for (const region of [3, 5]) state.bringGivenUp(region);
  const brought = (oneLeg: ReadonlySet<number> | null, hint = 0) => {
    const self = { nodeId: 1, bootId: BOOTS[0] };
    const entries = mergeHistories(state, self, new RegionBitmap(REGIONS), [6], oneLeg, hint);
    const regionsOf = (type: EntryType) => {
      const regions: number[] = [];
      for (const { type: its, words } of entries)
        if (its === type) forRuns(words.subarray(4), (region) => regions.push(region));
      return regions;
    };
    return [regionsOf(EntryType.BROUGHT_GIVEN_UP), regionsOf(EntryType.BROUGHT_DOUBTS)];
  };
  expect(brought(new Set([2, 5]))).toEqual([
    [5, 6],
    [3, 5],
  ]);
  expect(brought(new Set())).toEqual([[6], [3, 5]]);
  for (const all of [brought(null), brought(new Set(), REGIONS)]) {
    expect(all).toEqual([
      [3, 5, 6],
      [3, 5],
    ]);
  }
  // Of what is below the hint it does not ask.
  expect(brought(new Set(), 5)).toEqual([
    [3, 6],
    [3, 5],
  ]);
});
