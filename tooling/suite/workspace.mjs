/** The folders of the workspace's packages, and the files in them. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './steps.mjs';

const GROUPS = ['packages', 'apps', 'tooling', 'examples'];

/** Those that have this file, relative to the repository. @param {string} file */
export function packagesWith(file) {
  return GROUPS.flatMap((group) => readdirSync(join(root, group)).map((name) => `${group}/${name}`)).filter(
    (folder) => existsSync(join(root, folder, file)),
  );
}

const NOT_OURS = ['node_modules', 'dist', 'build', '.cache', '.turbo', '.git', 'fixtures'];

/**
 * All files in a folder whose names match, but for what is built or installed.
 *
 * @param {string} folder
 * @param {RegExp} [pattern]
 */
export function* filesIn(folder, pattern = /./) {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory() && !NOT_OURS.includes(entry.name)) yield* filesIn(path, pattern);
    else if (entry.isFile() && pattern.test(entry.name)) yield path;
  }
}

/** The native compiler of TypeScript, several times as fast as the one that tsup uses. */
export const COMPILER = join(root, 'tooling/suite/node_modules/.bin/tsc');
