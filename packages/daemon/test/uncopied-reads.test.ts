import type { CopyPlan, Leg, SeenLeg } from '@dmlog/legs/internal';
import { Effects, ReplyKind } from '@dmlog/log';
import { expect, it } from 'vitest';
import { UncopiedReads } from '../src/cluster/resync/uncopied-reads.js';

const QUERY = { seq: 1, port: 0, region: 3, isWrite: false };

/** `order`: `s` for each source of the table, and `t` for the failed target. */
async function isCalledInSync(order: string, letters: string): Promise<boolean> {
  const legs = [...order].map((id) => ({ id }) as Leg);
  const named = (wanted: string): Leg[] => legs.filter(({ id }) => id === wanted);
  const plan: CopyPlan = {
    legs,
    sources: named('s'),
    stale: named('t'),
    copiesBeforeReads: true,
    isFailing: true,
  };
  const effects = new Effects();
  await new Promise<void>((resolve) => {
    const ask = (): void => {
      effects.reset();
      if (!reads.takes(QUERY, plan, effects) || effects.reply === ReplyKind.VALUE) resolve();
    };
    const readLetters = async (): Promise<SeenLeg[]> => [...letters].map((health) => ({ health }) as SeenLeg);
    const reads: UncopiedReads = new UncopiedReads({ readLetters, repeat: ask });
    ask();
  });
  return effects.reply === ReplyKind.VALUE && effects.first === 1;
}

it.each([
  ['the first leg works', 'sts', 'AAA', true],
  ['the other source is read next', 'sts', 'RAA', true],
  ['only the target is left', 'sts', 'RAR', false],
  ['the target would be read before a source', 'sst', 'AAA', false],
  ['the letters cannot be read', 'sts', '', false],
])('an uncopied region where %s', async (_, order, letters, isInSync) => {
  expect(await isCalledInSync(order, letters)).toBe(isInSync);
});
