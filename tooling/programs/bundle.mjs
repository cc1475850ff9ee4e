/** The apps as programs of one file each. */
import { cpSync, existsSync, readdirSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { pageForEsbuild } from '@dmlog/config/page';
import { lateLibraries, licencesIn, PROGRAM_OPTIONS } from '@dmlog/config/program';
import { build } from 'esbuild';

/**
 * Writes `dist/<app>.cjs` for every app, with all that it needs but the optional `netlink`, and the packages' addons to `prebuilds`.
 *
 * @param {string} root a repository in which the apps' dependencies are installed
 * @param {string} target the folder that gets `dist` and `prebuilds`; what stood there goes
 */
export async function bundlePrograms(root, target) {
  for (const made of ['dist', 'prebuilds']) rmSync(join(target, made), { recursive: true, force: true });
  await build({
    absWorkingDir: root,
    entryPoints: [
      ...readdirSync(join(root, 'apps')).map((app) => ({ in: `./apps/${app}/src/cli.ts`, out: app })),
      { in: './apps/dmlogctl/src/with-daemon.ts', out: 'cli.with-daemon' },
    ],
    outdir: join(target, 'dist'),
    outExtension: { '.js': '.cjs' },
    bundle: true,
    platform: 'node',
    target: 'node20',
    format: 'cjs',
    ...PROGRAM_OPTIONS,
    external: ['netlink'],
    // Addons are looked for from there, and CommonJS has no such thing.
    define: { 'import.meta.url': 'IMPORT_META_URL' },
    banner: { js: "const IMPORT_META_URL = require('node:url').pathToFileURL(__filename).href;" },
    plugins: [pageForEsbuild, lateLibraries, licencesIn('THIRD-PARTY-LICENSES')],
    logLevel: 'warning',
  });
  for (const name of readdirSync(join(root, 'packages'))) {
    const addons = join(root, 'packages', name, 'prebuilds');
    const isAddon = (/** @type {string} */ path) => basename(path) !== 'manifest.json';
    if (existsSync(addons)) cpSync(addons, join(target, 'prebuilds'), { recursive: true, filter: isAddon });
  }
}
