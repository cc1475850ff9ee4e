import { cpSync, mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, inject, it } from 'vitest';
import { REPOSITORY, readManifest } from '../src/packages.js';
import { must } from '../src/run.js';

const { directory } = inject('packed');
/** Two installations, each with a build, beside the scenarios. */
const TIMEOUT_MS = 600_000;

it('npm installs the programs from the address of the repository, and again over themselves', {
  tags: 'long',
  timeout: TIMEOUT_MS,
}, async () => {
  // A repository of what is here now, committed or not.
  const clone = join(directory, 'repository');
  const tracked = await must('git', ['ls-files', '-z'], { cwd: REPOSITORY });
  for (const file of tracked.split('\0').filter((name) => name !== '')) {
    mkdirSync(dirname(join(clone, file)), { recursive: true });
    cpSync(join(REPOSITORY, file), join(clone, file));
  }
  const git = (...args: string[]) =>
    must('git', ['-c', 'user.name=test', '-c', 'user.email=test@localhost', ...args], { cwd: clone });
  await git('init', '--quiet');
  await git('add', '--all');
  await git('commit', '--quiet', '--message', 'As it is');

  const prefix = join(directory, 'prefix');
  const { version } = readManifest(REPOSITORY);
  const install = ['install', '--global', '--prefix', prefix, '--no-audit', `git+file://${clone}`];
  const [major] = (await must('npm', ['--version'], { cwd: directory })).split('.').map(Number);
  // An older npm fails at the second time: README.md.
  for (let time = (major as number) < 11 ? 2 : 1; time <= 2; time++) {
    await must('npm', install, { cwd: directory });
    for (const program of ['singled', 'clusterd', 'dmlogctl'])
      expect(await must(join(prefix, 'bin', program), ['--version'], { cwd: directory })).toBe(
        `${version}\n`,
      );
  }
  // From the program's second file.
  const trace = join(REPOSITORY, 'packages/protocol/test/fixtures/reply-lost.jsonl');
  expect(await must(join(prefix, 'bin/dmlogctl'), ['replay', trace], { cwd: directory })).toContain(
    '13 answered as recorded',
  );
  // The addons are found from there.
  const check = `require('node:process').dlopen({ exports: {} }, process.argv[1])`;
  for (const addon of ['dmlog_connector', 'dmlog_mapping', 'corosync_cpg']) {
    const path = join(prefix, 'lib/node_modules/dmlog/prebuilds', `linux-${process.arch}`, `${addon}.node`);
    await must(process.execPath, ['-e', check, path], { cwd: directory });
  }
});
