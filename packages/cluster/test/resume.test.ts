import type { LogMemory } from '@dmlog/log';
import { freshControl } from '@dmlog/log/internal';
import { Errno } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { Presence } from '../src/agreed/node-state.js';
import { ReplicatedState } from '../src/agreed/state.js';
import { checkState } from '../src/agreed/state-invariants.js';
import { ClusteredLog } from '../src/node/clustered-log.js';
import { LoneDaemon } from './lone-daemon.js';

const memory = (): LogMemory => ({ control: freshControl(), body: new Uint8Array(0) });

/** A daemon whose kernel writes region 5 on one leg, and its table, suspended. */
function suspended() {
  const daemon = new LoneDaemon();
  const kept = memory();
  const table = new ClusteredLog(daemon.replica, false, kept);
  daemon.ask(table, 'RESUME');
  daemon.ask(table, 'SET_REGION_SYNC', 5, 0);
  expect(daemon.replica.state?.givenUp.get(5)).toBe(true);
  daemon.ask(table, 'PRESUSPEND');
  daemon.ask(table, 'POSTSUSPEND');
  return { daemon, table, kept };
}

it('a mirror that is resumed with the table it had is not taken for reloaded', () => {
  const { daemon, table } = suspended();
  expect(daemon.ask(table, 'RESUME')).toBe(0);
  const { state } = daemon.replica;
  expect(state?.nodes.get(1)?.presence).toBe(Presence.LIVE);
  expect([state?.givenUp.get(5), state?.work.get(5), daemon.needReload]).toEqual([true, false, [1]]);
});

it('… nor is it when the daemon has found the table in its memory', () => {
  const { daemon, kept } = suspended();
  const found = new ClusteredLog(daemon.replica, false);
  expect(found.restore(kept)).toBeNull();
  daemon.ask(found, 'RESUME');
  expect([daemon.replica.state?.work.get(5), daemon.needReload]).toEqual([false, [1]]);
});

it('… and is with another one', () => {
  const { daemon, table } = suspended();
  const other = new ClusteredLog(daemon.replica, false, memory());
  daemon.ask(other, 'RESUME');
  daemon.ask(table, 'DTR');
  expect([daemon.replica.state?.work.get(5), daemon.needReload]).toEqual([true, []]);
});

it('… and is with the same one, if nothing was written on one leg', () => {
  const daemon = new LoneDaemon();
  const table = new ClusteredLog(daemon.replica, false, memory());
  for (const type of ['RESUME', 'PRESUSPEND', 'POSTSUSPEND', 'RESUME'] as const)
    expect(daemon.ask(table, type)).toBe(0);
  expect([daemon.needReload, daemon.replica.state?.nodes.get(1)?.presence]).toEqual([[], Presence.LIVE]);
});

it('what is in doubt is in sync to a kernel that was told so, and to one that was reloaded since it is not', () => {
  const daemon = new LoneDaemon();
  const table = new ClusteredLog(daemon.replica, false);
  daemon.ask(table, 'RESUME');
  const { replica } = daemon;
  const state = replica.state as ReplicatedState;
  state.begin(new ReplicatedState(8).work);
  for (const id of [2, 3]) {
    const other = state.meet(id, String(id).padStart(32, '0'));
    state.ready(other, 1);
    state.resumed(other);
    if (id === 2) state.mark(other, [5]);
  }
  state.nodeDown(2);
  expect([state.suspect.get(5), daemon.needReload]).toEqual([true, [1, 3]]);
  expect([replica.isInSync(5), replica.mustWait(5)]).toEqual([true, false]);
  for (const type of ['PRESUSPEND', 'POSTSUSPEND'] as const) daemon.ask(table, type);
  daemon.ask(new ClusteredLog(replica, false), 'RESUME');
  expect([state.suspect.get(5), daemon.needReload]).toEqual([true, [3]]);
  expect([replica.isInSync(5), replica.mustWait(5)]).toEqual([false, true]);
  expect(replica.isInSync(4)).toBe(true);
});

/** Region 5 is work here, and node 2 comes back: its kernel takes it for in sync and is writing it. */
function withBeliever() {
  const daemon = new LoneDaemon();
  const table = new ClusteredLog(daemon.replica, false);
  daemon.ask(table, 'RESUME');
  const state = daemon.replica.state as ReplicatedState;
  const inSync = new ReplicatedState(8).work;
  inSync.clear(5);
  state.begin(inSync);
  const other = state.meet(2, '2'.padStart(32, '0'), true);
  state.bringMark(other, 5);
  state.bringBelief(5);
  state.broughtAll();
  state.ready(other, 1);
  state.reconnected(other);
  checkState(state);
  expect([state.givenUp.get(5), daemon.needReload]).toEqual([true, [1, 2]]);
  return { daemon, table, replica: daemon.replica, state, other };
}

it("a region that another node's kernel may read from both legs is written on one as soon as that has finished with it, and asked about until then", () => {
  const { replica, state, other } = withBeliever();
  expect([replica.isInSync(5), replica.mustWait(5), replica.syncHint]).toEqual([false, true, 5]);
  state.unmark(other, [5]);
  expect([replica.isInSync(5), replica.mustWait(5), replica.syncHint]).toEqual([false, false, 8]);
});

it('… or on both, once the kernel that is to write it has waited for long enough while it is being suspended', () => {
  const { daemon, table, replica } = withBeliever();
  daemon.tick(table, 10_000);
  expect(replica.mustWait(5)).toBe(true);
  daemon.ask(table, 'PRESUSPEND');
  expect([replica.mustWait(5), replica.isInSync(5)]).toEqual([true, false]);
  daemon.tick(table, 13_000);
  expect([replica.mustWait(5), replica.isInSync(5)]).toEqual([false, true]);
  daemon.ask(table, 'POSTSUSPEND');
  expect(replica.isInSync(5)).toBe(false);
});

it('what could not be recovered is written on one leg although who could not has it marked', () => {
  const { replica, state, other } = withBeliever();
  const bitmap = new ReplicatedState(8).work;
  bitmap.clear(4);
  state.begin(bitmap);
  state.mark(other, [4]);
  state.failed(other, [4]);
  expect([state.givenUp.get(4), replica.mustWait(4)]).toEqual([true, false]);
});

it('a kernel that reconnects has its RESUME answered before the group knows of it, and hears nothing of regions until then', () => {
  const daemon = new LoneDaemon();
  const table = new ClusteredLog(daemon.replica, true);
  daemon.holdsJoins = true;
  expect([daemon.ask(table, 'RESUME'), table.state]).toEqual([0, 'resuming']);
  expect([
    daemon.isInSync(table, 5),
    daemon.send(table, 'FLUSH')(),
    daemon.send(table, 'GET_SYNC_COUNT')(),
  ]).toEqual([null, undefined, undefined]);
  daemon.holdsJoins = false;
  daemon.join();
  expect([table.state, daemon.isInSync(table, 5), daemon.ask(table, 'FLUSH')]).toEqual(['live', 0, 0]);
});

it('a write on one leg waits while others, who were told that the region is in sync, were not reloaded', () => {
  const { daemon, table } = suspended();
  daemon.ask(table, 'RESUME');
  const state = daemon.replica.state as ReplicatedState;
  state.givenUp.clear(5);
  state.inSync.set(5);
  state.suspect.set(5);
  expect(daemon.replica.mustWait(5)).toBe(false);
  state.needReload.add(2);
  expect(daemon.replica.mustWait(5)).toBe(true);
  expect(daemon.replica.syncHint).toBeLessThanOrEqual(5);
  state.needReload.delete(2);
  expect(daemon.replica.mustWait(5)).toBe(false);
});

it('a mirror that is resumed before the others have changed to its length is taken as soon as they have', () => {
  const one = new LoneDaemon('core', { nodes: [1, 2] });
  const old = new ClusteredLog(one.replica, false);
  one.ask(old, 'RESUME');
  const two = new LoneDaemon('core', { beside: one, regions: 16 });
  const table = new ClusteredLog(two.replica, false);
  // The kernel takes it for resumed all the same, and may read.
  expect(two.ask(table, 'RESUME')).toBe(Errno.EINVAL);
  expect([two.replica.refusal, two.isInSync(table, 9)]).toEqual([expect.stringContaining('128 sectors'), 0]);
  two.tick(table, 20_000);
  expect([two.replica.refusal, two.isInSync(table, 9)]).toEqual([expect.stringContaining('128 sectors'), 0]);
  for (const type of ['PRESUSPEND', 'POSTSUSPEND', 'DTR'] as const) one.ask(old, type);
  one.abandon();
  two.tick(table, 40_000);
  expect([two.replica.refusal, two.replica.mirror]).toEqual([null, 'live']);
  expect([two.ask(table, 'MARK_REGION', 9), two.ask(table, 'FLUSH')]).toEqual([0, 0]);
});

it('… and is not asked for any more once it was suspended', () => {
  const one = new LoneDaemon('core', { nodes: [1, 2] });
  one.ask(new ClusteredLog(one.replica, false), 'RESUME');
  const two = new LoneDaemon('core', { beside: one, regions: 16 });
  const table = new ClusteredLog(two.replica, false);
  two.ask(table, 'RESUME');
  for (const type of ['PRESUSPEND', 'POSTSUSPEND'] as const) expect(two.ask(table, type)).toBe(0);
  one.abandon();
  two.tick(table, 40_000);
  expect([two.replica.needsTick, two.replica.mirror]).toEqual([false, 'suspended']);
});

it('a table that writes a region on one leg says so when it is resumed after everybody had left the log', () => {
  const { daemon, table } = suspended();
  daemon.abandon();
  expect(daemon.ask(table, 'RESUME')).toBe(0);
  const { state } = daemon.replica;
  expect([state?.givenUp.get(5), state?.work.get(4), daemon.needReload]).toEqual([true, true, [1]]);
});

it('a kernel that goes on with a log of which nobody knows anything is reloaded before anybody recovers what it may believe in sync', () => {
  const daemon = new LoneDaemon();
  const table = new ClusteredLog(daemon.replica, true);
  expect(daemon.ask(table, 'RESUME')).toBe(0);
  const { state } = daemon.replica;
  expect([state?.givenUp.get(5), state?.work.count, daemon.needReload]).toEqual([true, 0, [1]]);
  for (const type of ['PRESUSPEND', 'POSTSUSPEND'] as const) daemon.ask(table, type);
  expect(daemon.ask(new ClusteredLog(daemon.replica, false), 'RESUME')).toBe(0);
  expect([state?.work.count, daemon.needReload]).toEqual([8, []]);
});
