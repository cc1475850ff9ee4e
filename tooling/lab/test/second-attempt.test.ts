import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { LabError } from '../src/errors.js';
import { cached, download } from '../src/packages.js';
import { withSecondAttempt } from '../src/second-attempt.js';

let folder: string;
let told: string[];

beforeEach(() => {
  folder = mkdtempSync(`${tmpdir()}/second-attempt-`);
  told = [];
  vi.spyOn(console, 'error').mockImplementation((line) => void told.push(line));
  vi.stubEnv('DMLOG_LAB_CACHE', `${folder}/cache`);
  vi.stubEnv('PATH', `${folder}:${process.env['PATH']}`);
});

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true });
});

/** Puts an apt-get on the PATH whose first `failures` calls leave half a file. Returns its count of calls. */
function aptThatFails(failures: number): () => number {
  const script = `#!/bin/sh
    echo >>${folder}/calls
    if [ $(wc -l <${folder}/calls) -le ${failures} ]; then touch half.deb; echo 'E: Connection reset'; exit 100; fi
    touch whole.deb`;
  writeFileSync(`${folder}/apt-get`, script, { mode: 0o755 });
  return () => readFileSync(`${folder}/calls`).length;
}

const fetchTool = (): Promise<string> => cached('tool', (directory) => download(['tool'], directory));

it('repeats a download that failed, in an empty folder, and says so', async () => {
  const calls = aptThatFails(1);
  expect(readdirSync(await fetchTool())).toEqual(['whole.deb']);
  expect(calls()).toBe(2);
  expect(told).toEqual([
    expect.stringMatching(/^the rig failed and is tried again: ERR_LAB_DOWNLOAD: .*Connection reset/s),
  ]);
});

it('gives up after the second failure, and caches nothing', async () => {
  const calls = aptThatFails(2);
  await expect(fetchTool()).rejects.toMatchObject({ code: 'ERR_LAB_DOWNLOAD' });
  expect(calls()).toBe(2);
  expect(existsSync(`${folder}/cache/tool`)).toBe(false);
});

it.each([
  new Error('expected 1 to be 2'),
  new LabError('ERR_LAB_COMMAND', 'status 1'),
  new LabError('ERR_LAB_TIMEOUT', 'a command hangs'),
  new LabError('ERR_LAB_LOST', 'kernel panic'),
])('does not repeat anything else: %s', async (error) => {
  const attempt = vi.fn(() => Promise.reject(error));
  await expect(withSecondAttempt('ERR_LAB_BOOT', attempt)).rejects.toBe(error);
  expect(attempt).toHaveBeenCalledOnce();
  expect(told).toEqual([]);
});
