import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RegionBitmap } from '@dmlog/bitmap';
import type { DiskLog } from '@dmlog/log';
import pino from 'pino';
import { expect, it, vi } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { newPermit } from '../src/devices/table-permits.js';
import { stateFileNameOf } from '../src/failover/state-dir.js';
import { SavedMarks } from '../src/logs/saved-marks.js';
import { checkForUnloggedWrites, type TableWithoutState } from '../src/logs/unlogged-writes.js';

/** As commit a27ef5bf writes it. */
const FILE = '{"version":1,"uuid":"m","regions":[[2,4],[7,4294967296]]}';

function start(text: string) {
  const stateDir = scratchDirectory();
  const directory = join(stateDir, 'marks');
  mkdirSync(directory);
  writeFileSync(join(directory, stateFileNameOf('m')), text);
  const marks = new SavedMarks(stateDir, pino({ level: 'silent' }));
  marks.load();
  return { marks, files: () => readdirSync(directory) };
}

it("an older daemon's marks are found, and end with the mirror", () => {
  const { marks } = start(FILE);
  expect(marks.of('m', 10).flat()).toEqual([2, 4, 7, 10]);
  expect(marks.of('other', 10)).toEqual([]);
});

it('a damaged file stands for all regions of its mirror', () => {
  const { marks } = start(FILE.slice(0, -3));
  expect([marks.of('m', 10), marks.of('other', 10)]).toEqual([[[0, 10]], []]);
});

it.each([
  ['has stored all marks', true, [], 0],
  ['has not stored them yet', false, [], 1],
  ['calls such a region clean', true, [3], 1],
])('if the log %s', async (_, areMarksDurable, cleanRegions, filesLeft) => {
  const { marks, files } = start(FILE);
  const clean = new RegionBitmap(10);
  for (const region of [0, ...cleanRegions]) clean.set(region);
  await marks.review('m', { regionCount: 10, areMarksDurable, bitmaps: { clean } } as unknown as DiskLog);
  expect(files()).toHaveLength(filesLeft);
});

it.each([
  ['an older daemon', '0123456789abcdef', 1],
  ['a daemon without permits', undefined, 1],
  ['this daemon', newPermit(), 0],
])('a lone table of %s that ends without state or letters', async (_, permit, doubts) => {
  const doubtMarks = vi.fn();
  let isRepeated = (): void => {};
  const check = checkForUnloggedWrites({
    uuid: 'm',
    disk: { state: 'live', marksUnknown: false, parameters: { permit }, doubtMarks },
    labelled: { afterFailedFlush: 'fails' },
    probe: undefined,
    reply: () => isRepeated(),
    whenServed: (run: () => void) => run(),
  } as unknown as TableWithoutState);
  if (check.defers(1, 0)) await new Promise<void>((resolve) => (isRepeated = resolve));
  expect(check.defers(2, 0)).toBe(false);
  expect(doubtMarks).toHaveBeenCalledTimes(doubts);
});
