import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CopyJob } from '@dmlog/block-device/internal';
import type { RecordedLegs } from '@dmlog/log';
import pino from 'pino';
import { expect, it } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { stateFileNameOf } from '../src/failover/state-dir.js';
import { LOST_BLOCKS_MAX, LostBlocks } from '../src/resync/lost-blocks.js';
import { copy, Leg, PAGE, PAGES } from './helpers/paged-legs.js';

const PAGE_2 = [{ sector: 16, sectors: 8 }];

/** A rebuild from a, which cannot read page 2, to c. */
function rebuild(stateDir = scratchDirectory()) {
  const [a, c] = [new Leg('a', 1, 2), new Leg('c', 3)];
  const lines: string[] = [];
  const logger = pino({}, { write: (line) => lines.push(line) });
  const start = (): LostBlocks => {
    const started = new LostBlocks(stateDir, logger, async () => [a, c]);
    started.load();
    return started;
  };
  const lost = start();
  const maySkip: CopyJob['maySkip'] = (job, block) => lost.skip('m', PAGES * PAGE, job, block);
  const run = async (sources = [a]) => (await copy(sources, [c], { maySkip })).failure?.kind ?? null;
  return { a, c, lost, lines, stateDir, start, run };
}

const recorded = (staleSince: number | null = null): RecordedLegs => ({
  devices: ['a', 'c'].map((name) => ({
    ...{ name, identity: null, deviceNumber: '8:0', sequence: null, offsetSectors: 0 },
    ...{ staleSince: name === 'c' ? staleSince : null, isNew: false },
  })),
  inTable: 2,
  boot: null,
});

it('a copy skips a bad block, writes no leg there, and the next daemon knows of it', async () => {
  const { a, c, lost, lines, start, run } = rebuild();
  expect([await run(), c.pages, [...a.bad]]).toEqual([null, '11311111', [2]]);
  expect([lost.of('m'), start().of('m'), lost.of('other')]).toEqual([PAGE_2, PAGE_2, []]);
  expect(lines.join()).toContain('SECTORS 16 TO 23 OF THE MIRROR ARE LOST');
});

it('a block is not lost while a source is dead', async () => {
  const { a, lost, run } = rebuild();
  const dead = new Leg('b', 1, ...Array.from({ length: PAGES }, (_, page) => page));
  expect([await run([a, dead]), await run([dead]), lost.of('m')]).toEqual(['read', 'read', []]);
});

it('a block is not lost if the source can read it at a later try', async () => {
  const { a, lost, run } = rebuild();
  const read = a.read.bind(a);
  let tries = 0;
  a.read = (target, position) => {
    if (position === 2 * PAGE && target.length === PAGE && ++tries === 4) a.bad.clear();
    return read(target, position);
  };
  expect([await run(), lost.of('m')]).toEqual(['read', []]);
});

it('a copy stops at a block that cannot be recorded, or is one too many', async () => {
  const unwritable = rebuild();
  writeFileSync(join(unwritable.stateDir, 'lost'), '');
  expect([await unwritable.run(), unwritable.lost.of('m')]).toEqual(['read', []]);

  const stateDir = scratchDirectory();
  const blocks = Array.from({ length: LOST_BLOCKS_MAX }, (_, i) => ({
    sector: 800 + 8 * i,
    sectors: 8,
    digests: [],
  }));
  mkdirSync(join(stateDir, 'lost'));
  writeFileSync(
    join(stateDir, 'lost', stateFileNameOf('m')),
    JSON.stringify({ version: 1, uuid: 'm', blocks }),
  );
  const { lines, run } = rebuild(stateDir);
  expect([await run(), lines.join()]).toEqual([
    'read',
    expect.stringContaining('256 blocks are lost already'),
  ]);
});

it('a block stays lost until every leg has new data there', async () => {
  const { a, c, lost, stateDir, run } = rebuild();
  const write = (leg: Leg, fill: number) => leg.write(new Uint8Array(PAGE).fill(fill), 2 * PAGE);
  const afterReview = (legs = recorded()) => lost.review('m', legs).then(() => lost.of('m'));
  await run();
  // As the repair of a bad sector does.
  await write(a, 3);
  expect(await afterReview()).toEqual(PAGE_2);
  await write(a, 7);
  expect(await afterReview()).toEqual(PAGE_2);
  await write(c, 7);
  expect(await afterReview(recorded(1))).toEqual(PAGE_2);
  expect([await afterReview(), readdirSync(join(stateDir, 'lost'))]).toEqual([[], []]);
});

it('the operator can end the report', async () => {
  const { lost, start, run } = rebuild();
  await run();
  await lost.forget('m');
  expect([lost.of('m'), start().of('m')]).toEqual([[], []]);
});
