import type { LegHealth } from '@dmlog/device-mapper';
import { ResyncMode } from '@dmlog/legs/internal';
import { expect, it, vi } from 'vitest';
import { type OnDemandInit, OnDemandRebuild } from '../src/resync/on-demand-rebuild.js';

const REGION = 7;

/** `legs`: `s` is a source, `t` a stale leg, and `f` a stale leg that has failed a copy. */
async function outcomeOf(
  legs: string,
  letters: string,
  hasSource: boolean,
  more: Partial<OnDemandInit> = {},
): Promise<string> {
  const placesOf = (kind: string): number[] => [...legs].flatMap((leg, at) => (leg === kind ? at : []));
  const recordFirstAlone = vi.fn(async () => legs[0] === 's');
  const rebuild = new OnDemandRebuild({
    ...more,
    recordFirstAlone,
    readLetters: async () =>
      [...letters].map((health, at) => ({ deviceNumber: `8:${at}`, health: health as LegHealth })),
  });
  rebuild.add(placesOf('f'));
  const state = await rebuild.decide(hasSource, placesOf('s'), [REGION]);
  if (state === null) return rebuild.takeAllowed(REGION) ? 'in sync' : 'another copy';
  if (state.mode === ResyncMode.HALTED) return 'all in sync';
  return recordFirstAlone.mock.calls.length > 0 ? 'first leg alone' : 'not in sync';
}

it.each([
  ['sfs', 'AAA', 'in sync'],
  ['sfs', 'RAA', 'in sync'],
  ['sfs', 'RAR', 'not in sync'],
  ['sfs', '', 'first leg alone'],
  ['ssf', 'AAA', 'first leg alone'],
  ['sfst', 'AAAA', 'first leg alone'],
  ['tfs', 'AAA', 'another copy'],
  ['tfs', 'DAA', 'in sync'],
])('a target fails among the legs %s with the letters "%s": %s', async (legs, letters, outcome) => {
  expect(await outcomeOf(legs, letters, true)).toBe(outcome);
});

it.each([
  ['tts', 'AAA', 'in sync'],
  ['tts', 'RAA', 'not in sync'],
  ['ts', 'RA', 'all in sync'],
])('no source can be read among the legs %s with the letters %s: %s', async (legs, letters, outcome) => {
  expect(await outcomeOf(legs, letters, false)).toBe(outcome);
});

it.each([
  ['AAA', true, 'another copy'],
  ['ADA', true, 'not in sync'],
  ['AAA', false, 'first leg alone'],
])('no source has a region, with the letters %s. First leg fails: %s', async (letters, fails, outcome) => {
  expect(await outcomeOf('sts', letters, false, { isFirstFailing: async () => fails })).toBe(outcome);
});

it('keeps both sources in any order while reads are direct', async () => {
  expect(await outcomeOf('ssf', 'AAA', true, { isBypassed: () => true })).toBe('in sync');
});

it.each([
  ['AAA', 'in sync'],
  ['RAA', 'not in sync'],
  ['RAD', 'in sync'],
])(
  'keeps both sources before a last target while no read meets a write. Letters %s: %s',
  async (letters, outcome) => {
    expect(await outcomeOf('ssf', letters, true, { isGated: () => true })).toBe(outcome);
  },
);

it('reads past a last target that was pulled, and has no letter yet', async () => {
  const arePulled = async (places: readonly number[]) => places.every((place) => place === 2);
  expect(await outcomeOf('ssf', 'RAA', true, { isGated: () => true, arePulled })).toBe('in sync');
});

it('gives no answer while earlier I/O could still fail the last source', async () => {
  expect(await outcomeOf('sfs', 'RAA', true, { endsEarlierIo: async () => false })).toBe('another copy');
});
