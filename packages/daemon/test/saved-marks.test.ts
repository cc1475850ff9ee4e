import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import pino from 'pino';
import { expect, it, vi } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { newPermit } from '../src/devices/table-permits.js';
import { stateFileNameOf } from '../src/failover/state-dir.js';
import { ALL_REGIONS, SavedMarks } from '../src/logs/saved-marks.js';
import { checkForUnloggedWrites, type TableWithoutState } from '../src/logs/unlogged-writes.js';

function start(stateDir: string): SavedMarks {
  const marks = new SavedMarks(stateDir, pino({ level: 'silent' }));
  marks.load();
  return marks;
}

it("the next daemon finds a mirror's marks, until they are forgotten", async () => {
  const stateDir = scratchDirectory();
  const marks = start(stateDir);
  await Promise.all([marks.add('m', [[7, 8]]), marks.add('m', [[6, 7]]), marks.add('other', [[0, 1]])]);
  expect(start(stateDir).of('m')).toEqual([[6, 8]]);
  await marks.forget('m', [[6, 8]]);
  expect(readdirSync(join(stateDir, 'marks'))).toEqual([stateFileNameOf('other')]);
});

it('a mark that is being saved outlives the removal of earlier ones', async () => {
  const stateDir = scratchDirectory();
  const marks = start(stateDir);
  await marks.add('m', [[1, 2]]);
  await Promise.all([marks.add('m', [[2, 3]]), marks.forget('m', marks.of('m'))]);
  expect(start(stateDir).of('m')).toEqual([[1, 3]]);
});

it('a damaged file stands for all regions of its mirror, also after another mark', async () => {
  const stateDir = scratchDirectory();
  mkdirSync(join(stateDir, 'marks'));
  writeFileSync(join(stateDir, 'marks', stateFileNameOf('m')), '{"version":1,"uuid":"m","regions":[[1');
  const marks = start(stateDir);
  await marks.add('m', [[1, 2]]);
  expect([start(stateDir).of('m'), marks.of('other')]).toEqual([ALL_REGIONS, []]);
  await marks.forget('m', ALL_REGIONS);
  expect([start(stateDir).of('m'), marks.of('m')]).toEqual([[], []]);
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
