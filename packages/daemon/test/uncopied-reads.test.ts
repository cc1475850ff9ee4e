import { sleep } from '@dmlog/base';
import type { CopyPlan, Leg, SeenLeg } from '@dmlog/legs/internal';
import { expect, it, vi } from 'vitest';
import { UncopiedReads } from '../src/cluster/resync/uncopied-reads.js';

const QUERY = { seq: 1, port: 0, region: 3, isWrite: false };

/** `order`: `s` for each source of the table, and `t` for the target. */
function planOf(order: string): CopyPlan {
  const legs = [...order].map((id) => ({ id }) as Leg);
  const named = (wanted: string): Leg[] => legs.filter(({ id }) => id === wanted);
  return {
    legs,
    sources: named('s'),
    stale: named('t'),
    copiesBeforeReads: true,
    isFailing: true,
    hasFailedTarget: true,
  };
}

const seenAs = (letters: string): SeenLeg[] =>
  [...letters].map((health, at) => ({ health, deviceNumber: String(at) }) as SeenLeg);

const IDLE = {
  endsEarlierIo: async () => true,
  canRead: async () => true,
  isPulled: async () => false,
  mayBeSuspending: () => false,
};

it.each([
  ['the first leg works', 'AAA', 'AAA', '', true],
  ['the other source is read next', 'RAA', 'RAA', '0', true],
  ['the first leg is dead, and has no letter yet', 'AAA', 'AAA', '0', true],
  ['only the target is left', 'RAR', 'RAR', '', false],
  ['the last source is dead, and has no letter yet', 'RAA', 'RAA', '02', false],
  ['the last source gets a letter during its test', 'RAA', 'RAD', '0', false],
  ['the letters cannot be read', '', '', '', false],
])('an uncopied region where %s', async (_, before, after, dead, isInSync) => {
  const repeat = vi.fn();
  const reads = new UncopiedReads({
    ...IDLE,
    readLetters: vi.fn(async () => seenAs(after)).mockResolvedValueOnce(seenAs(before)),
    canRead: async (number) => !dead.includes(number) || Promise.reject(new Error('EIO')),
    repeat,
  });
  expect(reads.check(QUERY, planOf('sts'))).toBe(true);
  await vi.waitFor(() => expect(repeat).toHaveBeenCalledWith(QUERY));
  expect(reads.takeAnswer(QUERY.region)).toBe(isInSync);
  expect(reads.takeAnswer(QUERY.region)).toBeNull();
});

it.each([
  ['fails on the last source', true, false],
  ['hangs', false, null],
])('an uncopied region where earlier I/O %s', async (_, ends, isInSync) => {
  let letters = 'RAA';
  const repeat = vi.fn();
  const endLate = vi.fn(async () => {
    await sleep(10);
    if (ends) letters = 'RAD';
    return ends;
  });
  const reads = new UncopiedReads({
    ...IDLE,
    readLetters: async () => seenAs(letters),
    endsEarlierIo: endLate,
    repeat,
  });
  reads.check(QUERY, planOf('sts'));
  await vi.waitFor(() => expect(repeat).toHaveBeenCalledWith(QUERY));
  expect(endLate).toHaveBeenCalledWith(['0', '1', '2']);
  expect(reads.takeAnswer(QUERY.region)).toBe(isInSync);
});

it.each([
  ['the first leg works', 'AAA', {}, false],
  ['the first leg has failed', 'RAA', {}, null],
  ['a suspend waits, too', 'RAA', { mayBeSuspending: () => true }, false],
  ['the target has a letter, too', 'RAD', {}, true],
  ['the target was pulled', 'RAA', { isPulled: async (number: string) => number === '2' }, true],
  [
    'the first leg has no letter yet, and both were pulled',
    'AAA',
    { isPulled: async (number: string) => number !== '1' },
    true,
  ],
  ['only the first leg was pulled', 'RAA', { isPulled: async (number: string) => number === '0' }, null],
  ['no source is left', 'RRD', {}, null],
])('a target that would be read before a source, where %s', async (_, letters, init, isInSync) => {
  const repeat = vi.fn();
  const reads = new UncopiedReads({ ...IDLE, ...init, readLetters: async () => seenAs(letters), repeat });
  expect(reads.check(QUERY, planOf('sst'))).toBe(true);
  await vi.waitFor(() => expect(repeat).toHaveBeenCalledWith(QUERY));
  expect(reads.takeAnswer(QUERY.region)).toBe(isInSync);
});

it('leaves such a query to the log if a write may wait for it', () => {
  const init = { ...IDLE, readLetters: vi.fn(), repeat: vi.fn() };
  expect(new UncopiedReads(init).check(QUERY, planOf('sst'), true)).toBe(false);
});

it('tests a leg once while the kernel repeats its query, and answers the last query', async () => {
  const [repeat, canRead] = [vi.fn(), vi.fn(async () => true)];
  const reads = new UncopiedReads({ ...IDLE, readLetters: async () => seenAs('AAA'), canRead, repeat });
  for (const seq of [1, 2]) {
    expect(reads.takeAnswer(QUERY.region)).toBeNull();
    reads.check({ ...QUERY, seq }, planOf('sts'));
  }
  await vi.waitFor(() => expect(repeat.mock.calls).toEqual([[{ ...QUERY, seq: 2 }]]));
  expect(canRead).toHaveBeenCalledOnce();
});

it.each([
  ['AAA', true],
  ['RAR', false],
])('without a source, a query that may be for a write finds the letters %s', async (letters, isInSync) => {
  const repeat = vi.fn();
  const readLetters = async (): Promise<SeenLeg[]> => seenAs(letters);
  const reads = new UncopiedReads({ ...IDLE, readLetters, canRead: async () => false, repeat });
  reads.check(QUERY, planOf('sts'), true);
  await vi.waitFor(() => expect(repeat).toHaveBeenCalled());
  expect(reads.takeAnswer(QUERY.region)).toBe(isInSync);
});
