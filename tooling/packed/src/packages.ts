import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { completeTarball, type PackageFacts, repositoryFacts, tarballName } from './complete.js';
import { REPOSITORY } from './repository.js';
import { must } from './run.js';

export { REPOSITORY };

/** What these tests read of a package.json. */
export interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly private?: boolean;
  readonly description?: string;
  readonly license?: string;
  readonly bin?: Readonly<Record<string, string>>;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
  readonly scripts?: Readonly<Record<string, string>>;
}

export interface PublicPackage {
  readonly name: string;
  /** In the repository. */
  readonly directory: string;
}

export function readManifest(directory: string): Manifest {
  return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as Manifest;
}

/** Whatever is published: every package of packages/ and apps/ that is not private. */
export function publicPackages(): PublicPackage[] {
  return ['packages', 'apps']
    .flatMap((top) => readdirSync(join(REPOSITORY, top)).map((name) => join(REPOSITORY, top, name)))
    .filter((directory) => existsSync(join(directory, 'package.json')))
    .map((directory) => ({ name: readManifest(directory).name, directory }))
    .filter(({ directory }) => readManifest(directory).private !== true);
}

/** What the packages can use where it is installed, and its versions. */
export function optionalPackages(): Record<string, string> {
  const manifests = publicPackages().map(({ directory }) => readManifest(directory));
  return Object.assign({}, ...manifests.map(({ peerDependencies = {} }) => peerDependencies));
}

/** The file that `pnpm pack` makes of a package. */
export function tarballOf(directory: string, manifest: Manifest): string {
  return join(directory, tarballName(manifest.name, manifest.version));
}

/** pnpm as this was started by it, else the repository's own. */
export function pnpm(args: readonly string[]): { program: string; args: string[] } {
  const self = process.env['npm_execpath'];
  if (self?.includes('pnpm')) return { program: process.execPath, args: [self, ...args] };
  const { packageManager } = JSON.parse(readFileSync(join(REPOSITORY, 'package.json'), 'utf8'));
  return { program: 'npx', args: ['--yes', packageManager as string, ...args] };
}

/**
 * Packs all public packages into `directory`, as they are published; `facts` say what is otherwise. One that
 * was not built is an error.
 */
export async function packAll(
  directory: string,
  facts: Partial<PackageFacts> = {},
): Promise<PublicPackage[]> {
  const packages = publicPackages();
  for (const { name, directory: own } of packages)
    if (!existsSync(join(own, 'dist', 'index.d.ts'))) throw new Error(`${name} was not built: pnpm build`);
  const filters = packages.flatMap(({ name }) => ['--filter', name]);
  const pack = pnpm(['--recursive', ...filters, 'pack', '--pack-destination', directory]);
  await must(pack.program, pack.args, { cwd: REPOSITORY });
  const all = { ...(await repositoryFacts()), ...facts };
  for (const { directory: own } of packages)
    await completeTarball(tarballOf(directory, readManifest(own)), own, all);
  return packages;
}
