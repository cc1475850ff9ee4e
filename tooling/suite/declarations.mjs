#!/usr/bin/env node
/**
 * Writes the `.d.ts` and `.d.cts` of each entry of the package in this folder. They equal tsup's own, in a fifth
 * of the time: the native compiler makes one file for each source, and tsup only joins those.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { build } from 'tsup';
import { COMPILER } from './workspace.mjs';

const EACH = '.cache/types';
const ENTRIES = ['index', 'internal'].filter((name) => existsSync(`src/${name}.ts`));
const compilerOptions = {
  noEmit: false,
  declaration: true,
  emitDeclarationOnly: true,
  noCheck: true,
  rootDir: '..',
  outDir: 'types',
};
// Without the tests: they import helpers of other packages, whose declarations would land beside them.
mkdirSync('.cache', { recursive: true });
writeFileSync(
  '.cache/tsconfig.json',
  JSON.stringify({ extends: '../tsconfig.json', compilerOptions, include: ['../src'] }),
);
execFileSync(COMPILER, ['-p', '.cache'], { stdio: 'inherit' });
await build({
  config: false,
  entry: Object.fromEntries(ENTRIES.map((name) => [name, `${EACH}/src/${name}.d.ts`])),
  format: ['esm', 'cjs'],
  dts: { only: true },
  silent: true,
});
