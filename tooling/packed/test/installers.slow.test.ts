import { cpSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, inject, it } from 'vitest';
import { makeInstallable } from '../src/installable.js';
import { type PublicPackage, packAll, pnpm, REPOSITORY, readManifest, tarballOf } from '../src/packages.js';
import { must } from '../src/run.js';

/** The files of `npm run tarballs`, installed outside of the repository as a user types it. */
const work = join(inject('packed').directory, 'installers');
const made = join(work, 'made');
/** A copy of the folder that was made in another place, which is gone. */
const copied = join(work, 'copied');
const TRACE = join(REPOSITORY, 'packages/protocol/test/fixtures/core-resync-write.jsonl');
const TIMEOUT_MS = 600_000;
const QUIET = ['--prefer-offline', '--ignore-scripts'];
const NPM = ['install', '--no-audit', '--no-fund', ...QUIET];
let packages: PublicPackage[];

const INSTALLERS = {
  npm: (files: readonly string[]) => ({ program: 'npm', args: [...NPM, ...files] }),
  pnpm: (files: readonly string[]) => pnpm(['add', ...QUIET, ...files]),
};

const filesOf = (folder: string, ...names: string[]): string[] =>
  packages
    .filter(({ name }) => names.includes(name))
    .map(({ directory }) => tarballOf(folder, readManifest(directory)));

async function install(
  installer: keyof typeof INSTALLERS,
  name: string,
  files: readonly string[],
): Promise<string> {
  const cwd = join(work, `${installer}-${name}`);
  mkdirSync(cwd);
  writeFileSync(join(cwd, 'package.json'), '{ "private": true }');
  const { program, args } = INSTALLERS[installer](files);
  await must(program, args, { cwd });
  return cwd;
}

beforeAll(async () => {
  const gone = join(work, 'gone');
  mkdirSync(made, { recursive: true });
  packages = await packAll(made);
  cpSync(made, gone, { recursive: true });
  for (const folder of [made, gone]) await makeInstallable(folder, packages);
  renameSync(gone, copied);
}, TIMEOUT_MS);

/** Loads both kinds of module and the daemon's addon, and prints whether the project has one copy of the log. */
const USE_LIBRARIES = `
  const daemon = require('@dmlog/daemon');
  daemon.loadMappingBinding();
  const ofDaemon = require('node:module').createRequire(require.resolve('@dmlog/daemon'))('@dmlog/log');
  import('@dmlog/daemon').then(() => console.log(ofDaemon.CoreLog === require('@dmlog/log').CoreLog));`;

describe.each([
  { installer: 'npm', libraries: copied },
  { installer: 'pnpm', libraries: made },
] as const)('$installer', { timeout: TIMEOUT_MS }, ({ installer, libraries }) => {
  it('installs a library with the siblings that it needs, one copy of each', async () => {
    const cwd = await install(installer, 'libraries', filesOf(libraries, '@dmlog/daemon', '@dmlog/log'));
    expect(await must(process.execPath, ['-e', USE_LIBRARIES], { cwd })).toBe('true\n');
  });

  it('installs the programs from a folder that was copied', async () => {
    const names = ['singled', 'clusterd', 'dmlogctl'];
    const cwd = await install(
      installer,
      'programs',
      filesOf(copied, ...names.map((name) => `@dmlog/${name}`)),
    );
    await expectPrograms(join(cwd, 'node_modules/.bin'), names);
    await must(process.execPath, ['-e', names.map((name) => `require('@dmlog/${name}')`).join()], { cwd });
  });
});

it('pnpm installs libraries from a folder that was copied, if all are named', {
  timeout: TIMEOUT_MS,
}, async () => {
  const libraries = packages.filter(({ directory }) => readManifest(directory).bin === undefined);
  const cwd = await install('pnpm', 'copied', filesOf(copied, ...libraries.map(({ name }) => name)));
  expect(await must(process.execPath, ['-e', USE_LIBRARIES], { cwd })).toBe('true\n');
});

it('npm installs programs globally, as the README says', { timeout: TIMEOUT_MS }, async () => {
  const prefix = join(work, 'global');
  const files = filesOf(copied, '@dmlog/singled', '@dmlog/dmlogctl');
  await must('npm', [...NPM, '--global', '--prefix', prefix, ...files], { cwd: work });
  await expectPrograms(join(prefix, 'bin'), ['singled', 'dmlogctl']);
  const load = `require('${prefix}/lib/node_modules/@dmlog/singled')`;
  await must(process.execPath, ['-e', load], { cwd: work });
});

async function expectPrograms(bin: string, names: readonly string[]): Promise<void> {
  for (const name of names)
    expect(await must(join(bin, name), ['--help'], { cwd: work })).toContain(`Usage: ${name}`);
  expect(await must(join(bin, 'dmlogctl'), ['replay', TRACE], { cwd: work })).toContain(' 0 differently');
}
