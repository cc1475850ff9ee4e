import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { applyEntries } from '../src/agreed/apply.js';
import { type Entry, EntryType, encodeEntries, entry, regionEntries } from '../src/agreed/entries.js';
import { Presence } from '../src/agreed/node-state.js';
import { encodeSnapshot } from '../src/agreed/snapshot.js';
import { ReplicatedState } from '../src/agreed/state.js';
import { StateCopy } from '../src/kept/state-copy.js';
import { copyNodes, JOINERS_MAX } from '../src/kept/state-copy-layout.js';

const REGIONS = 200;
const BOOT = 'ab'.repeat(16);
const RING = { nodeId: 3, seq: 2 ** 33 + 5 };

const memoryOf = () => new Uint8Array(StateCopy.bytes(REGIONS));
/** As bytes, the nodes in the order of their ids. */
function bytesOf(state: ReplicatedState): Uint8Array {
  const nodes = [...state.nodes].sort(([a], [b]) => a - b);
  state.nodes.clear();
  for (const [nodeId, node] of nodes) state.nodes.set(nodeId, node);
  return encodeSnapshot({ state, agreedRing: RING, waiting: [], pendingClears: null });
}

const isSame = (a: ReplicatedState, b: ReplicatedState) => Buffer.from(bytesOf(a)).equals(bytesOf(b));

function stateOf(...nodes: number[]): ReplicatedState {
  const state = new ReplicatedState(REGIONS);
  state.position = 1;
  for (const nodeId of nodes) {
    state.ready(state.meet(nodeId, BOOT), 0);
    state.resumed(state.meet(nodeId, BOOT));
  }
  return state;
}

/** As a member applies a message: the copy is told of it, and then asked to save. */
function apply(state: ReplicatedState, nodeId: number, entries: Entry[], copy?: StateCopy): void {
  const payload = encodeEntries(entries);
  applyEntries(state, { nodeId, pid: 1 }, entries, payload);
  copy?.record(state, nodeId, entries, payload);
}

const regions = fc.array(fc.nat(REGIONS - 1), { minLength: 1, maxLength: 20 });
const step = fc.record({
  nodeId: fc.integer({ min: 1, max: 3 }),
  what: fc.constantFrom(
    'mark',
    'unmark',
    'lease',
    'synced',
    'failed',
    'suspended',
    'resumed',
    'down',
    'back',
    'doubt',
  ),
  regions,
});

interface Step {
  readonly nodeId: number;
  readonly what: string;
  readonly regions: readonly number[];
}

function play(state: ReplicatedState, { nodeId, what, regions: list }: Step, copy?: StateCopy): void {
  switch (what) {
    case 'mark':
      return apply(state, nodeId, regionEntries(EntryType.MARK, list), copy);
    case 'unmark':
      return apply(state, nodeId, regionEntries(EntryType.UNMARK, list), copy);
    case 'lease':
      return apply(state, nodeId, [entry(EntryType.LEASE, [list.length, list[0] as number])], copy);
    case 'synced':
      return apply(
        state,
        nodeId,
        regionEntries(EntryType.SYNCED, [...(state.nodes.get(nodeId)?.leases ?? [])]),
        copy,
      );
    case 'failed':
      return apply(state, nodeId, regionEntries(EntryType.FAILED, list), copy);
    case 'suspended':
      return apply(state, nodeId, [entry(EntryType.SUSPENDED, [0])], copy);
    case 'resumed':
      return apply(state, nodeId, [entry(EntryType.RESUMED)], copy);
    case 'doubt':
      state.begins(list);
      state.position++;
      return state.doubtAll();
    case 'back':
      state.position++;
      return state.ready(state.meet(nodeId, BOOT), 0);
    case 'down':
      state.position++;
      return state.nodeDown(nodeId);
  }
}

class Death extends Error {}

/** Dies before a store. */
class MortalCopy extends StateCopy {
  storesLeft = Number.POSITIVE_INFINITY;

  protected override store(words: Uint32Array, index: number, value: number): void {
    if (this.storesLeft-- <= 0) throw new Death();
    super.store(words, index, value);
  }
}

describe('a copy of the state', () => {
  it('is, at every position, what was copied', () => {
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const memory = memoryOf();
        let copy = new StateCopy(memory, REGIONS);
        let state = stateOf(1, 2, 3);
        copy.save(state, RING);
        for (const [i, one] of steps.entries()) {
          play(state, one, copy);
          copy.save(state, RING);
          const found = new StateCopy(memory.slice(), REGIONS).load();
          expect(found !== null && isSame(found.state, state)).toBe(true);
          expect(found?.agreedRing).toEqual(RING);
          if (i % 7 !== 6) continue;
          // The next process goes on with it.
          copy = new StateCopy(memory, REGIONS);
          state = copy.load()?.state as ReplicatedState;
        }
      }),
      { numRuns: 60 },
    );
  });

  it('is the one before or the one after, wherever the process dies', () => {
    fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 12 }), fc.nat(400), (steps, stores) => {
        const memory = memoryOf();
        const copy = new MortalCopy(memory, REGIONS);
        const state = stateOf(1, 2, 3);
        copy.save(state, RING);
        for (const one of steps.slice(0, -1)) play(state, one, copy);
        copy.save(state, RING);
        const before = new StateCopy(memory.slice(), REGIONS).load()?.state as ReplicatedState;
        copy.storesLeft = stores;
        try {
          play(state, steps.at(-1) as (typeof steps)[0], copy);
          copy.save(state, RING);
        } catch (error) {
          if (!(error instanceof Death)) throw error;
        }
        const found = new StateCopy(memory, REGIONS).load()?.state;
        expect(found !== undefined && (isSame(found, before) || isSame(found, state))).toBe(true);
      }),
      { numRuns: 150 },
    );
  });

  it('is none while it is written anew, and none where a bit has flipped that matters', () => {
    fc.assert(
      fc.property(fc.nat(), fc.nat(20_000), (at, stores) => {
        const memory = memoryOf();
        const copy = new MortalCopy(memory, REGIONS);
        const state = stateOf(1, 2);
        apply(state, 1, regionEntries(EntryType.MARK, [1, 5, 77]));
        copy.storesLeft = stores;
        let died = false;
        try {
          copy.save(state, RING);
        } catch {
          died = true;
        }
        const found = new StateCopy(memory.slice(), REGIONS).load();
        expect(found === null || isSame(found.state, state)).toBe(true);
        if (died) {
          expect(found).toBeNull();
          return;
        }
        memory[at % memory.byteLength] = (memory[at % memory.byteLength] as number) ^ 0x10;
        const damaged = new StateCopy(memory, REGIONS).load();
        // The journal that is not under way, and room that nobody uses, are no part of it.
        expect(damaged === null || isSame(damaged.state, state)).toBe(true);
      }),
      { numRuns: 150 },
    );
  });

  it('has the last messages as they came, and is none where one of them has changed', () => {
    const memory = memoryOf();
    const copy = new StateCopy(memory, REGIONS);
    const state = stateOf(1, 2);
    copy.save(state, RING);
    const saved = memory.slice();
    apply(state, 1, regionEntries(EntryType.MARK, [7, 70]), copy);
    apply(state, 2, [entry(EntryType.LEASE, [4, 0])], copy);
    const found = () => new StateCopy(memory.slice(), REGIONS).load();
    expect(isSame(found()?.state as ReplicatedState, state)).toBe(true);
    const changed = [...memory.keys()].filter((at) => memory[at] !== saved[at]);
    expect(changed.length).toBeGreaterThan(20);
    for (const at of changed) {
      for (let bit = 0; bit < 8; bit++) {
        (memory[at] as number) ^= 1 << bit;
        expect([at, bit, found()]).toEqual([at, bit, null]);
        (memory[at] as number) ^= 1 << bit;
      }
    }
  });

  it('says who was sent the state, from before the state moves on until another list is saved', () => {
    const memory = memoryOf();
    const copy = new StateCopy(memory, REGIONS);
    const state = stateOf(1);
    const found = () => new StateCopy(memory.slice(), REGIONS).load();
    copy.save(state, RING);
    expect(found()?.joiners).toEqual([]);
    const joiners = Array.from({ length: JOINERS_MAX }, (_, i) => ({
      nodeId: i + 2,
      nonce: 2 ** 32 - 1 - i,
    }));
    copy.save(state, RING, joiners);
    expect(found()?.joiners).toEqual(joiners);
    state.position++;
    copy.save(state, RING, joiners);
    expect(found()?.joiners).toEqual(joiners);
    copy.save(state, RING, joiners.slice(5));
    expect(found()?.joiners).toEqual(joiners.slice(5));
    copy.save(state, RING, [...joiners, { nodeId: 1000, nonce: 1 }]);
    expect(found()).toBeNull();
    copy.save(state, RING);
    expect(found()?.joiners).toEqual([]);
  });

  it('is given up with more nodes than it has room for, and taken up again', () => {
    const copy = new StateCopy(memoryOf(), REGIONS);
    const nodes = Array.from({ length: copyNodes(REGIONS) + 1 }, (_, i) => i + 1);
    const state = stateOf(...nodes);
    copy.save(state, RING);
    expect(copy.load()).toBeNull();
    state.position++;
    state.nodeLeft(4);
    copy.save(state, RING);
    const found = copy.load()?.state as ReplicatedState;
    expect(isSame(found, state)).toBe(true);
    expect([...found.nodes.values()].every(({ presence }) => presence === Presence.LIVE)).toBe(true);
  });
});
