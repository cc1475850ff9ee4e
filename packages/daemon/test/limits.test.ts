import { execFileSync } from 'node:child_process';
import { existsSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { keptReplicaBytes } from '@dmlog/cluster';
import { REGION_COUNT_MAX } from '@dmlog/log/internal';
import { pino } from 'pino';
import { beforeEach, expect, it } from 'vitest';
import { rejection, scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { exitCodeOf } from '../src/base/exit-codes.js';
import { SAVED_LEGS, StateFiles } from '../src/failover/state-dir.js';
import { loadConfig } from '../src/index.js';
import { STATE_BYTES_MAX } from '../src/state/runtime-file.js';
import { RuntimeRecord } from '../src/state/runtime-record.js';
import { RuntimeState } from '../src/state/runtime-state.js';

const MIB = 2 ** 20;

let folder: string;
let logged: string;
const write = (line: string): void => {
  logged += line;
};
const logger = pino({}, { write });
beforeEach(() => {
  folder = scratchDirectory();
  logged = '';
});

function sparseFile(name: string, bytes: number): string {
  const path = join(folder, name);
  writeFileSync(path, '');
  truncateSync(path, bytes);
  return path;
}

function pipe(name: string): string {
  execFileSync('mkfifo', [join(folder, name)]);
  return join(folder, name);
}

it.each([
  ['of 1 GiB', () => sparseFile('c.toml', 1024 * MIB), 'has 1073741824 bytes'],
  ['without an end', () => '/dev/zero', 'has more than 4194304 bytes'],
])('a configuration %s ends the daemon with 65', async (_, make, size) => {
  const file = make();
  const error = await rejection(async () => loadConfig({ file }));
  expect(error.message).toContain(`${file} ${size}, and the limit for a configuration file is 4 MiB`);
  expect([error.code, exitCodeOf(error)]).toEqual(['ERR_CONFIG_FILE', 65]);
});

it('a configuration is read to its last byte at the limit, and refused one byte later', () => {
  const file = join(folder, 'c.toml');
  const text = '\nlogLevel = "warn"'.padStart(4 * MIB);
  writeFileSync(file, text);
  expect(loadConfig({ file }).logLevel).toBe('warn');
  writeFileSync(file, ` ${text}`);
  expect(() => loadConfig({ file })).toThrow('the limit');
});

it('a state file that is too large, or a pipe, is logged, and the others are read', async () => {
  const files = new StateFiles(folder, SAVED_LEGS, logger);
  await files.write('good.json', { uuid: 'u', devices: [], inTable: 0, boot: null });
  sparseFile('large.json', 1024 * MIB);
  pipe('pipe.json');
  expect([...files.read().keys()]).toEqual(['good.json']);
  expect(logged).toContain('large.json has 1073741824 bytes');
  expect(logged).toContain('pipe.json is a pipe');
});

it('a record of the runtime state that is too large is logged and ignored', () => {
  expect(new RuntimeRecord(sparseFile('a.legs', 1024 * MIB), 'boot', logger).read()).toBeNull();
  expect(logged).toContain('a.legs has 1073741824 bytes');
});

it('the state of a log is not mapped beyond its limit, and a pipe in its place is removed', () => {
  const state = new RuntimeState({ runtimeDir: folder, logger });
  const name = { uuid: 'u', luidLow: 1, luidHigh: 0, constructorText: '8 core 8' };
  const { path } = state.create({ ...name, reconnected: false, device: null, blockBytes: null });
  truncateSync(path, STATE_BYTES_MAX + 1);
  const stray = pipe('state/stray.log');
  expect(state.found().map((file) => file.load())).toEqual([expect.stringContaining('the limit is')]);
  expect(statSync(path).blocks * 512).toBeLessThan(MIB);
  expect(existsSync(stray)).toBe(false);
  expect(keptReplicaBytes(REGION_COUNT_MAX)).toBeLessThanOrEqual(STATE_BYTES_MAX / 2);
});
