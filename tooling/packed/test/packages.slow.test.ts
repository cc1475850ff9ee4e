import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { builtinModules } from 'node:module';
import { join } from 'node:path';
import { checkPackage, createPackageFromTarballData } from '@arethetypeswrong/core';
import { publint } from 'publint';
import { formatMessage } from 'publint/utils';
import { describe, expect, inject, it } from 'vitest';
import { REPOSITORY, readManifest } from '../src/packages.js';
import { installProject, isolateProject } from '../src/project.js';
import { must } from '../src/run.js';

const { directory, project, tarballs } = inject('packed');
const LICENSE_BYTES_MIN = 10_000;
const TARBALL_BYTES_MAX = 2 << 20;

/** Package names that built code and its types import. A name alone, or followed by a path. */
function importedNames(dist: string): Set<string> {
  const names = new Set<string>();
  for (const file of readdirSync(dist)) {
    if (!/\.(c?js|d\.c?ts)$/.test(file)) continue;
    const text = readFileSync(join(dist, file), 'utf8').replace(/^\s*(\*|\/\/|\/\*).*$/gm, '');
    for (const pattern of [
      /\bfrom\s*['"]([\w@/.:-]+)['"]/g,
      /(?<![\w-])import\s*['"]([\w@/.:-]+)['"]/g,
      /\b(?:require|import)\(\s*['"]([^'"\n]+)['"]\s*\)/g,
    ]) {
      for (const [, specifier = ''] of text.matchAll(pattern)) {
        if (specifier.startsWith('.') || specifier.startsWith('node:')) continue;
        const parts = specifier.split('/');
        names.add(specifier.startsWith('@') ? parts.slice(0, 2).join('/') : (parts[0] as string));
      }
    }
  }
  return names;
}

it('nothing that the packages bring runs a script when it is installed', () => {
  const { packages } = JSON.parse(readFileSync(join(project, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { hasInstallScript?: boolean }>;
  };
  // `netlink` is installed here because the project asks for it: the packages do not.
  const running = Object.keys(packages).filter((path) => packages[path]?.hasInstallScript === true);
  expect(running).toEqual(['node_modules/netlink']);
  for (const name of Object.keys(tarballs))
    expect(readManifest(join(project, 'node_modules', name)).dependencies ?? {}).not.toHaveProperty(
      'netlink',
    );
});

it('the transport that needs the optional package says how to get it', async () => {
  const cwd = join(directory, 'without-netlink');
  isolateProject(project, cwd, '@dmlog/connector');
  const script = `try { require('@dmlog/connector').openTransport({ prefer: 'netlink' }); } catch (error) { console.log(error.code, error.message); } process.exit();`;
  expect(await must(process.execPath, ['-e', script], { cwd })).toMatch(
    /^ERR_CONNECTOR_BINDING .*npm install netlink/,
  );
});

it('only clusterd has the code of a cluster', () => {
  const installed = (path: string): string => join(project, 'node_modules', path);
  const [singled = '', clusterd = ''] = ['singled', 'clusterd'].map((app) =>
    readFileSync(installed(`@dmlog/${app}/dist/cli.cjs`), 'utf8'),
  );
  expect([singled, clusterd].map((code) => code.includes('stonith_admin'))).toEqual([false, true]);
  for (const folder of ['@dmlog/cluster/src', 'corosync-cpg-napi/src', '@dmlog/daemon/src/cluster']) {
    const classes = readdirSync(installed(folder), { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.ts'))
      .flatMap(
        (file) => readFileSync(join(installed(folder), file), 'utf8').match(/(?<=^export class )\w+/gm) ?? [],
      );
    const classesIn = (code: string): string[] =>
      classes.filter((name) => new RegExp(`\\b${name}\\d*=class\\b`).test(code));
    expect(classesIn(singled), folder).toEqual([]);
    expect(classesIn(clusterd).length, folder).toBeGreaterThan(classes.length / 2);
  }
});

it('a program that only asks a daemon installs neither a daemon nor native code', () => {
  const cwd = join(directory, 'only-control');
  isolateProject(project, cwd, '@dmlog/control');
  expect(readdirSync(join(cwd, 'node_modules/@dmlog')).sort()).toEqual(['base', 'control', 'protocol']);
});

describe.each(Object.entries(tarballs))('%s, packed', (name, tarball) => {
  const installed = join(project, 'node_modules', name);
  const manifest = readManifest(installed);

  it('has its licence, README, code and types, and nothing that only the repository needs', () => {
    expect(manifest).toMatchObject({ license: 'Apache-2.0', description: expect.stringMatching(/\w/) });
    expect(statSync(join(installed, 'LICENSE')).size).toBeGreaterThan(LICENSE_BYTES_MIN);
    for (const file of [
      'README.md',
      'dist/index.js',
      'dist/index.cjs',
      'dist/index.d.ts',
      'dist/index.d.cts',
    ])
      expect(existsSync(join(installed, file)), file).toBe(true);
    for (const file of ['test', 'node_modules', 'tsconfig.json', 'build', '.turbo', '.cache'])
      expect(existsSync(join(installed, file)), file).toBe(false);
    expect(JSON.stringify(manifest.dependencies ?? {})).not.toContain('workspace:');
    expect(statSync(tarball).size).toBeLessThan(TARBALL_BYTES_MAX);
  });

  it('says where it comes from, and its README links to what a reader finds', () => {
    expect(manifest).toMatchObject({
      repository: {
        url: expect.stringMatching(/^git\+https:/),
        directory: expect.stringMatching(/^\w+\/.+/),
      },
      homepage: expect.stringMatching(/^https:.*#readme$/),
      bugs: { url: expect.stringMatching(/^https:/) },
      keywords: expect.arrayContaining(['device-mapper']),
    });
    const { repository } = manifest as unknown as { repository: { url: string } };
    const page = `${repository.url.replace(/^git\+|\.git$/g, '')}/blob/HEAD/`;
    const readme = readFileSync(join(installed, 'README.md'), 'utf8').replace(/^```[\s\S]*?^```$/gm, '');
    for (const [, target = ''] of readme.matchAll(/\]\(([^)]+)\)/g)) {
      if (target.startsWith('#')) continue;
      expect(target).toMatch(/^https:/);
      if (target.startsWith(page)) {
        const path = target.slice(page.length).replace(/#.*/, '');
        expect(existsSync(join(REPOSITORY, path)), target).toBe(true);
      }
    }
  });

  it('brings its sources once: maps name them', () => {
    for (const suffix of ['.js.map', '.cjs.map']) {
      const maps = readdirSync(join(installed, 'dist'))
        .filter((file) => file.endsWith(suffix))
        .map((file) => JSON.parse(readFileSync(join(installed, 'dist', file), 'utf8')));
      for (const { sourcesContent } of maps) expect(sourcesContent).toBeUndefined();
      // The others are shims of the bundler, and the loader of addons.
      const own = maps
        .flatMap(({ sources }) => sources as string[])
        .filter((source) => !source.includes('/node_modules/') && !source.endsWith('/load-addon.ts'));
      expect(own.length).toBeGreaterThan(0);
      for (const source of own) expect(existsSync(join(installed, 'dist', source)), source).toBe(true);
    }
  });

  it('runs no script when it is installed', () => {
    const scripts = Object.keys(manifest.scripts ?? {});
    expect(scripts.filter((script) => /^(pre|post)?install$|^prepare$/.test(script))).toEqual([]);
  });

  it('declares whatever its code and its types import', () => {
    const declared = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies });
    const undeclared = [...importedNames(join(installed, 'dist'))].filter(
      (imported) => imported !== name && !declared.includes(imported) && !builtinModules.includes(imported),
    );
    expect(undeclared).toEqual([]);
  });

  it('satisfies publint', async () => {
    const { messages, pkg } = await publint({ pkgDir: installed, pack: false, strict: true });
    // Here they name each other by file.
    const faults = messages.filter(({ code }) => code !== 'LOCAL_DEPENDENCY');
    expect(faults.map((message) => formatMessage(message, pkg))).toEqual([]);
  });

  it('has types that are right for every kind of import', async () => {
    const result = await checkPackage(createPackageFromTarballData(readFileSync(tarball)));
    if (!result.types) throw new Error('no types');
    expect(result.problems).toEqual([]);
  });

  it('loads alone, as ES module and as CommonJS', async () => {
    const cwd = join(directory, 'alone', name);
    isolateProject(project, cwd, name);
    const print = 'console.log(Object.keys(loaded).filter((key) => key !== "default").sort().join());';
    const [esm, cjs] = await Promise.all([
      must(process.execPath, ['--input-type=module', '-e', `import * as loaded from '${name}'; ${print}`], {
        cwd,
      }),
      must(process.execPath, ['-e', `const loaded = require('${name}'); ${print}`], { cwd }),
    ]);
    expect(esm.trim().length).toBeGreaterThan(2);
    expect(cjs).toBe(esm);
  });

  it.each(Object.keys(manifest.bin ?? {}))('has a program that runs: %s', async (program) => {
    const path = join(project, 'node_modules', '.bin', program);
    expect(await must(path, ['--version'], { cwd: directory })).toBe(`${manifest.version}\n`);
    expect(await must(path, ['--help'], { cwd: directory })).toContain('Usage:');
  });

  it('is installed alone by npm', async ({ skip }) => {
    skip(process.env['DMLOG_PACKED_ALONE'] === undefined, 'DMLOG_PACKED_ALONE=1 does it, before a release');
    const cwd = join(directory, 'npm-alone', name);
    await installProject(cwd, { [name]: tarball });
    await must(process.execPath, ['-e', `require('${name}')`], { cwd });
  });
});
