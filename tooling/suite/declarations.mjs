#!/usr/bin/env node
/**
 * Writes the `.d.ts` and `.d.cts` of each entry of the package in this folder. They equal tsup's own, in a fifth
 * of the time: the native compiler makes one file for each source, and tsup only joins those.
 */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { build } from 'tsup';
import { COMPILER } from './workspace.mjs';

const EACH = '.cache/types';
const ENTRIES = ['index', 'internal'].filter((name) => existsSync(`src/${name}.ts`));
const flags = '--noEmit false --declaration --emitDeclarationOnly --noCheck --rootDir . --outDir';
execFileSync(COMPILER, [...flags.split(' '), EACH], { stdio: 'inherit' });
await build({
  config: false,
  entry: Object.fromEntries(ENTRIES.map((name) => [name, `${EACH}/src/${name}.d.ts`])),
  format: ['esm', 'cjs'],
  dts: { only: true },
  silent: true,
});
