import { copyFileSync, existsSync, renameSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { defineConfig } from 'tsup';
import { pageForEsbuild } from './page.mjs';
import { addonsInPackages, lateLibraries, licencesIn, PROGRAM_OPTIONS } from './program.mjs';

/**
 * One build for every package: ESM, CommonJS and types, from the public entry points only.
 *
 * `addon`: the package has one, and gets the script that compiles it: it must stand in the packed package, by
 * itself.
 */
export function packageBuild({ addon = false, ...options } = {}) {
  if (addon) {
    // In one step: two builds of one package may run at once.
    const fresh = `native/build.mjs.${process.pid}`;
    copyFileSync(fileURLToPath(new URL('./addon-build.mjs', import.meta.url)), fresh);
    renameSync(fresh, 'native/build.mjs');
  }
  const entry = ['src/index.ts', 'src/internal.ts'].filter(existsSync);
  return defineConfig({
    entry,
    // Both entries share one copy of each class.
    ...(entry.length > 1 ? { splitting: true } : {}),
    format: ['esm', 'cjs'],
    dts: true,
    sourcemap: true,
    clean: true,
    target: 'node20',
    treeshake: true,
    shims: true,
    esbuildPlugins: [pageForEsbuild],
    ...options,
    // Packages bring `src`, which the maps name.
    esbuildOptions(esbuild, context) {
      esbuild.sourcesContent = false;
      options.esbuildOptions?.(esbuild, context);
    },
  });
}

/** A program in one file, as CommonJS: `sizeThreadPool` of @dmlog/daemon says why. */
export function programBuild(options = {}) {
  return defineConfig({
    entry: ['src/cli.ts'],
    format: ['cjs'],
    target: 'node20',
    noExternal: [/.*/],
    removeNodeProtocol: false,
    // With "license" in that name, pnpm would not pack our own.
    esbuildPlugins: [pageForEsbuild, lateLibraries, addonsInPackages, licencesIn('cli.notices.txt')],
    esbuildOptions: (esbuild) => void Object.assign(esbuild, PROGRAM_OPTIONS),
    ...options,
  });
}

/**
 * An app: its inside as a package, and its program. `clean` spares the program, as both builds run at once.
 */
export const appBuild = (lateEntries = {}) => [
  packageBuild({ clean: ['!cli.*'], splitting: false }),
  programBuild({ entry: { cli: 'src/cli.ts', ...lateEntries } }),
];
