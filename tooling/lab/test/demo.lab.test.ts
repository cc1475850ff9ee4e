import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

/** What `npm start` runs after its install and build, which `npm test` shares. */
const DEMO = fileURLToPath(new URL('../dist/demo.js', import.meta.url));

it('npm start shows legs that differ after a power cut, and are equal after the resync', async ({
  signal,
}) => {
  const { stdout } = await promisify(execFile)(process.execPath, [DEMO], { signal });
  expect(stdout).toMatch(/legs differed after the power cut [1-9]/);
  expect(stdout).toMatch(/legs equal now +yes, byte for byte/);
});
