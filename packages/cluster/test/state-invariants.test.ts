import { describe, expect, it } from 'vitest';
import { ReplicatedState } from '../src/agreed/state.js';
import { checkState } from '../src/agreed/state-invariants.js';

const BOOT = 'ab'.repeat(16);
/** The last byte of a bitmap holds some regions only. */
const REGIONS = 45;
/** One region of each kind is in every byte: in sync, work, stale, given up, given up and believed. */
const kindOf = (region: number) => region % 5;

function aState(): ReplicatedState {
  const state = new ReplicatedState(REGIONS);
  const node = state.meet(1, BOOT);
  state.ready(node, 1);
  state.resumed(node);
  state.needReload.add(1);
  for (let region = 0; region < REGIONS; region++) {
    const kind = kindOf(region);
    if (kind !== 1) state.work.clear(region);
    if (kind === 0 || kind === 2) state.inSync.set(region);
    if (kind === 0) state.clean.set(region);
    if (kind === 2) state.suspect.set(region);
    if (kind >= 3) state.givenUp.set(region);
    if (kind === 4) state.believed.set(region);
  }
  return state;
}

interface Bits {
  get(region: number): boolean;
  set(region: number): unknown;
  clear(region: number): unknown;
}

const flip = (bits: Bits, region: number) => (bits.get(region) ? bits.clear(region) : bits.set(region));

describe('the invariants of a state', () => {
  it('hold', () => {
    expect(() => checkState(aState())).not.toThrow();
  });

  it.each([
    { name: 'clean', kinds: [0, 1, 2, 3, 4] },
    { name: 'work', kinds: [0, 1, 2, 3, 4] },
    { name: 'leased', kinds: [0, 1, 2, 3, 4] },
    { name: 'inSync', kinds: [0, 1, 2, 3, 4] },
    { name: 'stale', kinds: [0, 1, 3, 4] },
    { name: 'givenUp', kinds: [0, 1, 2, 3, 4] },
    { name: 'believed', kinds: [0, 1, 2] },
  ] as const)('are broken by any one bit of $name that says something else', ({ name, kinds }) => {
    for (let region = 0; region < REGIONS; region++) {
      if (!(kinds as readonly number[]).includes(kindOf(region))) continue;
      const state = aState();
      flip(state[name], region);
      expect(() => checkState(state), `region ${region}`).toThrow(/invariant/);
    }
  });

  it('are broken by a mark of a clean region', () => {
    for (let region = 0; region < REGIONS; region += 5) {
      const state = aState();
      state.nodes.get(1)?.marks.set(region);
      expect(() => checkState(state)).toThrow(/invariant 1/);
    }
  });

  it('are broken where nobody is waited for', () => {
    const state = aState();
    state.needReload.clear();
    expect(() => checkState(state)).toThrow(/invariant 4/);
  });
});
