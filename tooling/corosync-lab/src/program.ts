import { existsSync, readFileSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/**
 * Bundles a TypeScript program for a node, so that tests drive the sources and never a stale build.
 * `directory` should be git-ignored.
 *
 * Packages stay outside the bundle and are resolved from `directory`. Relative imports, this package, and
 * packages that match `bundled` become part of it.
 */
export async function buildProgram(
  entry: string,
  directory: string,
  bundled: readonly (RegExp | string)[] = [],
): Promise<{ path: string; remove(): void }> {
  const name = `${basename(entry).replace(/\.[^.]*$/, '')}-${process.pid}`;
  const { build } = await import('tsup'); // only where programs are built, not in them
  const { pageForEsbuild } = await import('@dmlog/config/page');
  await build({
    entry: { [name]: entry },
    outDir: directory,
    outExtension: () => ({ js: '.mjs' }),
    format: ['esm'],
    target: 'node20',
    platform: 'node',
    config: false,
    clean: false,
    splitting: false,
    dts: false,
    silent: true,
    sourcemap: 'inline',
    noExternal: ['@dmlog/corosync-lab', ...bundled],
    // Named here, as tsup looks for them in the package that the process was started in.
    external: ['tsup', '@dmlog/config/page', ...dependenciesAt(directory)],
    esbuildPlugins: [pageForEsbuild],
    esbuildOptions: (esbuild) => {
      esbuild.conditions = ['dmlog-source', ...(esbuild.conditions ?? [])];
    },
  });
  const path = join(directory, `${name}.mjs`);
  return { path, remove: () => rmSync(path, { force: true }) };
}

/** What the package around `directory` has installed for running. */
function dependenciesAt(directory: string): string[] {
  const manifest = join(directory, 'package.json');
  if (!existsSync(manifest)) return dependenciesAt(dirname(directory));
  const { dependencies = {} } = JSON.parse(readFileSync(manifest, 'utf8')) as {
    dependencies?: Record<string, string>;
  };
  return Object.keys(dependencies);
}
