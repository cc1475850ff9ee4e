import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { expect, onTestFinished } from 'vitest';
import type { Machine } from '../src/index.js';
import { programPath } from '../src/programs.js';

const REPOSITORY = fileURLToPath(new URL('../../../', import.meta.url));

/** The blocks of a page, or of one chapter of it, whose language matches the pattern. */
export function blocksOf(page: string, chapter?: string, language = '(?:sh)?'): string[] {
  const text = readFileSync(`${REPOSITORY}${page}`, 'utf8');
  const from = chapter === undefined ? 0 : text.indexOf(`\n## ${chapter}\n`) + 1;
  if (chapter !== undefined && from === 0) throw new Error(`${page} has no chapter "${chapter}"`);
  const to = chapter === undefined ? -1 : text.indexOf('\n## ', from);
  const block = new RegExp(`^\`{3}${language}\\n(.*?)^\`{3}$`, 'gms');
  return [...text.slice(from, to < 0 ? undefined : to).matchAll(block)].map(([, lines]) => lines as string);
}

/** The `sh` blocks, one after the other. */
export const commandsOf = (page: string, chapter?: string): string =>
  blocksOf(page, chapter)
    .join('')
    .replace(/^npm install.*\n/gm, '');

/** A folder with the TypeScript files of a page, compiled, in which the lab's packages are installed. */
export function projectOf(page: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'dmlog-page-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  symlinkSync(`${REPOSITORY}tooling/lab/node_modules`, join(folder, 'node_modules'));
  const files = readFileSync(`${REPOSITORY}${page}`, 'utf8').matchAll(
    /^```ts\n\/\/ (\S+)\.ts\n(.*?)^```$/gms,
  );
  const options = { module: ts.ModuleKind.CommonJS, target: ts.ScriptTarget.ES2022 };
  for (const [, name, source = ''] of files)
    writeFileSync(join(folder, `${name}.js`), ts.transpile(source, options));
  return folder;
}

/** As a user has them after `npm install --global`. */
export const PROGRAMS_ON_PATH = `
mkdir -p /run/tmp/bin && cd /run/tmp
for program in singled dmlogctl; do
  printf '#!/bin/sh\\nexec node ${dirname(programPath('singled'))}/%s.cjs "$@"\\n' $program > bin/$program
  chmod +x bin/$program
done
export PATH=/run/tmp/bin:$PATH
`;

/** Runs commands in bash until the first one fails. Returns what they print. */
export async function paste(machine: Machine, commands: string): Promise<string> {
  const result = await machine.run('bash -e -s', {
    input: `${PROGRAMS_ON_PATH}${commands}`,
    timeoutMs: 300_000,
  });
  return result.stdout;
}

/** Pastes the README's mirror, killed daemon and dead disk. `before`: what makes the programs known. */
export async function followReadme(machine: Machine, before = ''): Promise<void> {
  const input = `${before}${commandsOf('README.md', 'Try it')}\nwait`;
  const { stdout } = await machine.run('bash -e -s', { input, timeoutMs: 400_000 });
  const [afterFaults, atTheEnd] = stdout.split('all regions are in sync\n');
  expect(afterFaults).toMatch(
    / m +disk +live +27 MiB +512 KiB +100 % .*has been running without loop0.*gets all data that was ever written/s,
  );
  expect(atTheEnd).toMatch(/^m is gone.*\nthe legs are equal\n$/);
  expect(await machine.dmesg()).not.toMatch(/I\/O error.* dm-|EXT4-fs error/);
  expect((await machine.run('dmsetup ls; losetup -a')).stdout.trim()).toBe('No devices found');
}
