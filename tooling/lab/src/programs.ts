import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { PACKAGE_DIRECTORY } from './constants.js';
import { cacheDirectory } from './packages.js';

const COMPILED = ['singled', 'clusterd', 'dmlogctl'] as const;
type Program = (typeof COMPILED)[number] | 'faulty-singled';

/** A release whose programs run in place of today's. It shows that a scenario fails without a mend. */
export const CHOSEN_RELEASE = process.env['DMLOG_LAB_RELEASE'];

const builtPath = (name: Program): string =>
  fileURLToPath(new URL(`../dist/programs/${name}.cjs`, import.meta.url));

/** The built program in one file (tsup.config.ts): the host's path, which guests see too. */
export const programPath = (name: Program): string =>
  CHOSEN_RELEASE === undefined || name === 'faulty-singled'
    ? builtPath(name)
    : `${cacheDirectory()}/programs-${CHOSEN_RELEASE}/dist/${name}.cjs`;

/** The program as users get it, without compiled code. */
export const appPath = (name: Program): string => `${PACKAGE_DIRECTORY}/../../apps/${name}/dist/cli.cjs`;

/** Once for each build, guests are spared from compiling the programs: see program-start.ts. */
export async function compilePrograms(): Promise<void> {
  await Promise.all(COMPILED.map(compile));
}

/** Compares digests, not times: turbo restores the compiled code of an older build as a new file. */
async function compile(name: Program): Promise<void> {
  const stamp = builtPath(name).replace(/cjs$/, 'sha256');
  const digest = createHash('sha256')
    .update(await readFile(appPath(name)))
    .digest('hex');
  if (digest === (await readFile(stamp, 'utf8').catch(() => null))) return;
  await promisify(execFile)(process.execPath, [builtPath(name), '--version'], {
    env: { ...process.env, DMLOG_LAB_COMPILE: '1' },
  });
  await writeFile(stamp, digest);
}
