#!/usr/bin/env node
/**
 * Writes `dist/index.d.ts` and `index.d.cts` of the package in this folder. They equal tsup's own, in a fifth
 * of the time: the native compiler makes one file for each source, and tsup only joins those.
 */
import { execFileSync } from 'node:child_process';
import { build } from 'tsup';
import { COMPILER } from './workspace.mjs';

const EACH = '.cache/types';
const flags = '--noEmit false --declaration --emitDeclarationOnly --noCheck --rootDir . --outDir';
execFileSync(COMPILER, [...flags.split(' '), EACH], { stdio: 'inherit' });
await build({
  config: false,
  entry: { index: `${EACH}/src/index.d.ts` },
  format: ['esm', 'cjs'],
  dts: { only: true },
  silent: true,
});
