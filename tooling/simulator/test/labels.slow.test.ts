import { rmSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { bundle } from '../src/bundle.js';
import { COPY_BUGS } from '../src/labels/bugs.js';
import type { LabelsOutcome } from '../src/labels/play.js';
import type { Mutation } from '../src/mutate.js';

/** `DMLOG_LABEL_SEEDS=first,count` plays others. */
const [FIRST = 1, COUNT = 150] = process.env['DMLOG_LABEL_SEEDS']?.split(',').map(Number) ?? [];
const BUG_SEEDS_MAX = 2000;

async function built(bug: Mutation | null): Promise<(seed: number) => Promise<LabelsOutcome>> {
  const path = await bundle(bug, 'labels/play.ts');
  return (await import(path).finally(() => rmSync(path))).playLabels;
}

describe('the copies of a labelled mirror', { timeout: 600_000 }, () => {
  it('lose no write, and start with all disks', async () => {
    const play = await built(null);
    const outcomes = [];
    const seeds = Array.from({ length: COUNT }, (_, i) => FIRST + i);
    for (const seed of [...seeds, ...COPY_BUGS.flatMap((bug) => bug.seed ?? [])])
      outcomes.push({ seed, ...(await play(seed)) });
    expect(outcomes.filter(({ failure }) => failure !== null)).toEqual([]);
    for (const count of ['provenStarts', 'refusals'] as const)
      expect(outcomes.filter((outcome) => outcome[count] > 0).length).toBeGreaterThan(COUNT / 4);
  });

  it.for(COPY_BUGS)('fail if $name', { tags: 'long' }, async (bug) => {
    const play = await built(bug);
    let seed = bug.seed ?? 1;
    const end = seed + BUG_SEEDS_MAX;
    while (seed < end && (await play(seed)).failure === null) seed++;
    expect(seed).toBeLessThan(end);
  });
});
