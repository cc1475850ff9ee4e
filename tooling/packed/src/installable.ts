/**
 * Makes tarballs that npm and pnpm install from a folder, before any registry has the packages. A dependency
 * `file:name.tgz` cannot do that alone: npm looks beside the tarball, pnpm in the project.
 */
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { type Manifest, type PublicPackage, readManifest, tarballOf } from './packages.js';
import { must } from './run.js';

/** By package name. */
type Tarballs = ReadonlyMap<string, string>;

/** Rewrites the tarballs that `packAll` has left in `folder`, an absolute path. */
export async function makeInstallable(folder: string, packages: readonly PublicPackage[]): Promise<void> {
  const tarballs = new Map(
    packages.map(({ name, directory }) => [name, tarballOf(folder, readManifest(directory))]),
  );
  const work = mkdtempSync(join(tmpdir(), 'dmlog-installable-'));
  try {
    const made = new Map<string, string>();
    for (const tarball of tarballs.values()) {
      const root = join(work, basename(tarball), 'package');
      const manifest = await unpack(tarball, root);
      const changed =
        manifest.bin === undefined
          ? withSiblingFiles(manifest, tarballs)
          : await withSiblingsInside(root, manifest, tarballs);
      writeManifest(root, changed);
      made.set(tarball, join(root, '..'));
    }
    // Only now: a program takes in the libraries as they were.
    for (const [tarball, cwd] of made) {
      await must('tar', ['--owner=0', '--group=0', '-czf', `${tarball}.new`, 'package'], { cwd });
      renameSync(`${tarball}.new`, tarball);
    }
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

/**
 * A library names its siblings by file, because a project must have one copy of each class. Where a name is in
 * both lists, npm takes the optional one, which works wherever the folder is copied. pnpm takes the other.
 */
function withSiblingFiles(manifest: Manifest, tarballs: Tarballs): object {
  const siblings = [...tarballs].filter(([name]) => manifest.dependencies?.[name] !== undefined);
  if (siblings.length === 0) return manifest;
  const specs = (path: (tarball: string) => string) =>
    Object.fromEntries(siblings.map(([name, tarball]) => [name, `file:${path(tarball)}`]));
  return {
    ...manifest,
    dependencies: { ...manifest.dependencies, ...specs((tarball) => tarball) },
    optionalDependencies: specs((tarball) => basename(tarball)),
  };
}

/** A program bundles its siblings, so that its tarball can be copied alone. */
async function withSiblingsInside(root: string, manifest: Manifest, tarballs: Tarballs): Promise<object> {
  const dependencies = new Map(Object.entries(manifest.dependencies ?? {}));
  const bundled: string[] = [];
  // The loop also visits the entries that it adds.
  for (const name of dependencies.keys()) {
    const tarball = tarballs.get(name);
    if (tarball === undefined) continue;
    const place = join(root, 'node_modules', name);
    const { dependencies: own = {}, ...rest } = await unpack(tarball, place);
    // No installer fetches what a bundled package depends on: the program has to declare it.
    for (const [other, version] of Object.entries(own)) dependencies.set(other, version);
    writeManifest(place, rest);
    bundled.push(name);
  }
  return { ...manifest, dependencies: Object.fromEntries(dependencies), bundleDependencies: bundled };
}

async function unpack(tarball: string, target: string): Promise<Manifest> {
  mkdirSync(target, { recursive: true });
  await must('tar', ['-xzf', tarball, '--strip-components=1'], { cwd: target });
  return readManifest(target);
}

function writeManifest(directory: string, manifest: object): void {
  writeFileSync(join(directory, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
}
