#!/usr/bin/env node
/**
 * Checks the types of every package, or of those whose folders are named, with their tests. Two at a time.
 */
import { spawn } from 'node:child_process';
import { root } from './steps.mjs';
import { COMPILER, packagesWith } from './workspace.mjs';

const AT_ONCE = 2;
/** Folders with a tsconfig.json of their own, inside a package. */
const FOR_BROWSERS = ['packages/daemon/src/http/page'];

const given = process.argv.slice(2).map((folder) => folder.replace(/\/$/, ''));
const waiting = (given.length > 0 ? given : packagesWith('tsconfig.json')).flatMap((folder) => [
  folder,
  ...FOR_BROWSERS.filter((inner) => inner.startsWith(`${folder}/`)),
]);
let failed = false;

/** Checks one package after the other until none is left. */
async function work() {
  for (let folder = waiting.shift(); folder !== undefined; folder = waiting.shift()) {
    const remembered = ['--incremental', '--tsBuildInfoFile', `.cache/types/${folder}.json`];
    const child = spawn(COMPILER, ['--pretty', ...remembered, '-p', folder], { cwd: root, stdio: 'inherit' });
    const status = await new Promise((resolve, reject) => child.once('error', reject).once('exit', resolve));
    if (status === 0) continue;
    failed = true;
    console.error(`✗ types of ${folder}`);
  }
}

await Promise.all(Array.from({ length: AT_ONCE }, work));
process.exitCode = failed ? 1 : 0;
