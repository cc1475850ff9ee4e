import type { LogMemory } from '@dmlog/log';
import { freshControl } from '@dmlog/log/internal';
import { describe, expect, it } from 'vitest';
import type { NodeState } from '../src/agreed/node-state.js';
import type { ReplicatedState } from '../src/agreed/state.js';
import { checkState } from '../src/agreed/state-invariants.js';
import { KeptReplica } from '../src/kept/kept-replica.js';
import { ClusteredLog } from '../src/node/clustered-log.js';
import { doubtRegions } from '../src/node/leg-changes.js';
import { freshMemory, LoneDaemon, type LoneDaemonOptions, REGIONS } from './lone-daemon.js';

/** A leg that refuses one flush may have lost what was written to it, and the next flush succeeds. */

const tableMemory = (): LogMemory => ({ control: freshControl(), body: new Uint8Array(0) });

/** A daemon with a live mirror, whose regions up to `inSync` were recovered. */
function live(inSync = REGIONS, options: LoneDaemonOptions = {}) {
  const daemon = new LoneDaemon('disk', options);
  const memory = tableMemory();
  const table = new ClusteredLog(daemon.replica, false, memory);
  daemon.ask(table, 'RESUME');
  const state = daemon.replica.state as ReplicatedState;
  for (let region = 0; region < inSync; region++) {
    daemon.ask(table, 'GET_RESYNC_WORK');
    expect(daemon.work).toEqual([1, region]);
    daemon.ask(table, 'SET_REGION_SYNC', region, 1);
    daemon.ask(table, 'CLEAR_REGION', region);
  }
  let nowMs = 0;
  const pass = (milliseconds: number) => {
    for (const end = nowMs + milliseconds; nowMs < end; nowMs += 100) daemon.tick(table, nowMs + 100);
  };
  const write = (region: number) => {
    expect([daemon.ask(table, 'MARK_REGION', region), daemon.ask(table, 'FLUSH')]).toEqual([0, 0]);
    daemon.ask(table, 'CLEAR_REGION', region);
  };
  return { daemon, table, memory, state, pass, write };
}

/** The table is loaded anew. */
function reload(daemon: LoneDaemon, table: ClusteredLog): ClusteredLog {
  for (const type of ['PRESUSPEND', 'POSTSUSPEND'] as const) expect(daemon.ask(table, type)).toBe(0);
  const next = new ClusteredLog(daemon.replica, false, tableMemory());
  expect(daemon.ask(next, 'RESUME')).toBe(0);
  daemon.ask(table, 'DTR');
  return next;
}

const standing = ({ clean, suspect, inSync, work }: ReplicatedState, region: number) =>
  clean.get(region)
    ? 'clean'
    : suspect.get(region)
      ? 'stale'
      : inSync.get(region)
        ? 'marked'
        : work.get(region)
          ? 'work'
          : 'given up';

/** Another node, with a live mirror. */
function join(state: ReplicatedState) {
  const other = state.meet(2, '2'.padStart(32, '0'));
  state.ready(other, 1);
  state.resumed(other);
  return other;
}

describe('after a leg has refused a flush', () => {
  it('what was written since the last good one is dirty until the next table has copied it', () => {
    const { daemon, table, state, pass, write } = live();
    write(4);
    expect(standing(state, 4)).toBe('clean');
    daemon.flushes = 'refused by a leg';
    write(5);
    daemon.flushes = 'well';
    pass(10_000);
    expect([standing(state, 5), standing(state, 4), daemon.needReload]).toEqual(['marked', 'clean', []]);
    expect(daemon.isInSync(table, 5)).toBe(1);
    expect((daemon.image as Uint8Array)[1024]).toBe(0b1101_1111);
    expect(daemon.replica.mayHaveLostWrites).toBe(true);
    const next = reload(daemon, table);
    expect([standing(state, 5), daemon.replica.mayHaveLostWrites]).toEqual(['work', false]);
    daemon.ask(next, 'GET_RESYNC_WORK');
    expect(daemon.work).toEqual([1, 5]);
    daemon.ask(next, 'SET_REGION_SYNC', 5, 1);
    daemon.ask(next, 'CLEAR_REGION', 5);
    pass(10_000);
    expect(standing(state, 5)).toBe('clean');
    checkState(state);
  });

  it('… also what is written from then on', () => {
    const { daemon, table, state, pass, write } = live();
    daemon.ask(table, 'MARK_REGION', 6);
    daemon.flushes = 'refused by a leg';
    write(5);
    daemon.flushes = 'well';
    write(7);
    daemon.ask(table, 'CLEAR_REGION', 6);
    pass(10_000);
    expect([5, 6, 7, 3].map((region) => standing(state, region))).toEqual([
      'marked',
      'marked',
      'marked',
      'clean',
    ]);
  });

  it('… and what another node has marked, although it clears that after a good flush of its own', () => {
    const { daemon, table, state, pass, write } = live();
    const other = join(state);
    state.mark(other, [7]);
    daemon.flushes = 'refused by a leg';
    write(5);
    daemon.flushes = 'well';
    state.unmark(other, [7]);
    pass(10_000);
    expect([standing(state, 7), standing(state, 6)]).toEqual(['marked', 'clean']);
    reload(daemon, table);
    expect([standing(state, 7), daemon.needReload]).toEqual(['stale', [2]]);
  });

  it('… and what another node was copying', () => {
    const { daemon, table, state, write } = live(6);
    const other = join(state);
    state.release(state.nodes.get(1) as NodeState);
    state.lease(other, 1, 7);
    daemon.flushes = 'refused by a leg';
    write(5);
    daemon.flushes = 'well';
    state.synced(other, [7]);
    state.unmark(other, [7]);
    expect(standing(state, 7)).toBe('marked');
    reload(daemon, table);
    expect(standing(state, 7)).toBe('stale');
  });

  it('… also if that one has not finished when the table is exchanged', () => {
    const { daemon, table, state, write } = live(6);
    const other = join(state);
    state.release(state.nodes.get(1) as NodeState);
    state.lease(other, 1, 7);
    daemon.flushes = 'refused by a leg';
    write(5);
    daemon.flushes = 'well';
    reload(daemon, table);
    state.synced(other, [7]);
    expect([standing(state, 7), daemon.needReload]).toEqual(['given up', [2]]);
  });

  it('… and a region of which a part was copied by then', () => {
    const { daemon, table, state, pass, write } = live(7);
    daemon.ask(table, 'GET_RESYNC_WORK');
    expect(daemon.work).toEqual([1, 7]);
    daemon.flushes = 'refused by a leg';
    write(5);
    daemon.flushes = 'well';
    daemon.ask(table, 'SET_REGION_SYNC', 7, 1);
    daemon.ask(table, 'CLEAR_REGION', 7);
    pass(10_000);
    expect(standing(state, 7)).toBe('marked');
  });

  it('… if it is the last flush of a mirror that is being suspended', () => {
    const { daemon, table, state } = live();
    expect([daemon.ask(table, 'MARK_REGION', 5), daemon.ask(table, 'FLUSH')]).toEqual([0, 0]);
    daemon.flushes = 'refused by a leg';
    reload(daemon, table);
    expect([standing(state, 5), daemon.needReload]).toEqual(['work', []]);
  });

  it('… if this node has no quorum', () => {
    const { daemon, table, state, pass, write } = live(REGIONS, { nodes: [1, 2, 3] });
    daemon.holdsFlushes = true;
    daemon.flushes = 'refused by a leg';
    write(5);
    daemon.hears([]);
    daemon.release();
    daemon.flushes = 'well';
    pass(5000);
    daemon.hears([2, 3]);
    pass(5000);
    expect(daemon.replica.mayHaveLostWrites).toBe(true);
    // Nodes 2 and 3 may have had a log of their own meanwhile.
    expect(standing(daemon.replica.state ?? state, 5)).toBe('stale');
    reload(daemon, table);
    expect(standing(daemon.replica.state ?? state, 5)).toBe('work');
  });

  it('… and what another node has marked, if the flush fails while a ring begins', () => {
    const { daemon, write } = live(REGIONS, { nodes: [1, 2, 3] });
    const other = new LoneDaemon('disk', { beside: daemon });
    const table = new ClusteredLog(other.replica, false);
    other.ask(table, 'RESUME');
    expect([other.ask(table, 'MARK_REGION', 7), other.ask(table, 'FLUSH')]).toEqual([0, 0]);
    daemon.holdsFlushes = true;
    daemon.flushes = 'refused by a leg';
    write(5);
    daemon.onRing = () => daemon.release();
    daemon.hears([2]);
    other.ask(table, 'CLEAR_REGION', 7);
    const state = other.replica.state as ReplicatedState;
    expect(state.nodes.get(2)?.marks.count).toBe(0);
    expect(standing(state, 7)).toBe('marked');
  });

  it('… for the daemon that comes after this one, too', () => {
    const kept = freshMemory();
    const { daemon, memory, write } = live(REGIONS, { kept: KeptReplica.fresh(kept, REGIONS) });
    daemon.flushes = 'refused by a leg';
    write(5);
    const next = new LoneDaemon('disk', {
      before: daemon,
      kept: KeptReplica.found(kept, REGIONS) as KeptReplica,
    });
    const table = new ClusteredLog(next.replica, false);
    expect(table.restore(memory)).toBeNull();
    for (let nowMs = 100; nowMs < 20_000; nowMs += 100) next.tick(table, nowMs);
    next.ask(table, 'CLEAR_REGION', 5);
    for (let nowMs = 20_000; nowMs < 40_000; nowMs += 100) next.tick(table, nowMs);
    const state = next.replica.state as ReplicatedState;
    expect([standing(state, 5), next.replica.mayHaveLostWrites]).toEqual(['marked', true]);
    reload(next, table);
    expect(standing(state, 5)).toBe('work');
  });
});

it('legs that cannot be asked for a moment have lost nothing', () => {
  const { daemon, state, pass, write } = live();
  daemon.flushes = 'without the legs';
  write(5);
  pass(5000);
  expect(standing(state, 5)).toBe('marked');
  daemon.flushes = 'well';
  pass(5000);
  expect([standing(state, 5), daemon.needReload]).toEqual(['clean', []]);
});

it('copies regions in which a scrub found a difference, also one that is marked meanwhile', () => {
  const { daemon, table, state, pass } = live();
  pass(20_000);
  daemon.ask(table, 'MARK_REGION', 2);
  const isKnown = doubtRegions(daemon.replica, [[1, 2]]);
  expect(isKnown()).toBe(false);
  pass(100);
  expect(isKnown()).toBe(true);
  reload(daemon, table);
  expect([0, 1, 2].map((region) => standing(state, region))).toEqual(['clean', 'work', 'work']);
});

it.each([
  ['before the record knows of that', 'holdsOneLeg'],
  ['while the other node of two is not fenced', 'holdsMarks'],
] as const)('lets no write go to the first leg alone %s', (_, hold) => {
  const { daemon, table, state } = live(0);
  daemon.ask(table, 'GET_RESYNC_WORK');
  daemon.ask(table, 'SET_REGION_SYNC', 0, 0);
  expect(standing(state, 0)).toBe('given up');
  for (const holds of [true, false]) {
    daemon.replica.controls[hold] = holds;
    expect(daemon.replica.mustWait(0)).toBe(holds);
  }
});

it('has a given-up region written on all legs where the daemon asks for that', () => {
  const { daemon, table, state } = live(0);
  const { replica } = daemon;
  daemon.ask(table, 'GET_RESYNC_WORK');
  daemon.ask(table, 'SET_REGION_SYNC', 0, 0);
  expect(replica.isInSync(0)).toBe(false);
  replica.controls.writesAllLegs = true;
  expect([replica.isInSync(0), replica.mustWait(0), replica.isInSync(1)]).toEqual([true, false, false]);
  reload(daemon, table);
  expect([standing(state, 0), replica.isInSync(0)]).toEqual(['work', false]);
});

it('cleans a recovered region whose news was lost with the group', () => {
  const { daemon, table, state: before, pass } = live(0);
  daemon.ask(table, 'GET_RESYNC_WORK');
  daemon.ask(table, 'SET_REGION_SYNC', 0, 1);
  daemon.onFlushed = () => daemon.loseGroup();
  daemon.ask(table, 'CLEAR_REGION', 0);
  daemon.onFlushed = () => {};
  expect(standing(before, 0)).toBe('work');
  pass(20_000);
  expect(standing(daemon.replica.state as ReplicatedState, 0)).toBe('clean');
});

it('a flush that outlasts a suspend does not count for what is written after the resume', () => {
  const { daemon, table, state, pass, write } = live();
  expect([daemon.ask(table, 'MARK_REGION', 1), daemon.ask(table, 'FLUSH')]).toEqual([0, 0]);
  daemon.holdsFlushes = true;
  daemon.ask(table, 'PRESUSPEND');
  const suspended = daemon.send(table, 'POSTSUSPEND');
  pass(6000);
  expect(suspended()).toBe(0);
  expect(daemon.ask(table, 'RESUME')).toBe(0);
  write(5);
  pass(20_000);
  let flushes = 0;
  daemon.onFlushed = () => flushes++;
  daemon.release();
  pass(100);
  expect([standing(state, 5), flushes]).toEqual(['clean', 2]);
});

it('keeps regions marked that were cleared before a FLUSH failed, whose event hides a failed fsync', () => {
  const { daemon, table, state, pass, write } = live();
  daemon.holdsFlushes = true;
  write(4);
  daemon.replica.controls.failsFlush = true;
  expect(daemon.ask(table, 'FLUSH')).toBe(5);
  daemon.holdsFlushes = false;
  daemon.release();
  pass(10_000);
  expect(standing(state, 4)).toBe('marked');
});
