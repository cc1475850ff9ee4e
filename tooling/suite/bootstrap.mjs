#!/usr/bin/env node
/**
 * From a fresh clone to the main job or to tests that have passed, with nothing installed but Node and npm.
 * What each goal does stands in `GOALS`; docs/internals/testing.md says when to use it.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root, run } from './steps.mjs';
import { installSystemPackages } from './system-packages.mjs';

const { packageManager } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/** @param {string} title @param {string[]} args */
const pnpm = (title, ...args) => run({ title, command: 'npx', args: ['--yes', packageManager, ...args] });
/** @param {string} title @param {string[]} args */
const node = (title, ...args) => run({ title, command: process.execPath, args, shown: true });

const install = () => pnpm('install the workspace', 'install', '--frozen-lockfile');
/**
 * Builds what has changed, without types: they take most of a build's time, and only packed packages need
 * them.
 *
 * @param {string[]} filters as turbo takes them; none: all packages
 */
const build = (...filters) =>
  pnpm('build', 'exec', 'turbo', 'run', 'build', '--concurrency=3', ...filters, '--', '--no-dts');
const declarations = () =>
  pnpm(
    'declarations',
    '--filter=./packages/*',
    '--filter=./apps/*',
    '--no-sort',
    'exec',
    'node',
    join(root, 'tooling/suite/declarations.mjs'),
  );

const options = process.argv.slice(3);

async function setUp() {
  await Promise.all([installSystemPackages(), install().then(() => build())]);
}

const benchKernel = () => node('mirrors on a real kernel', 'tooling/lab/dist/bench.js', ...options);

/** One file at a time. @param {string} title @param {Record<string, string>} env @param {string[]} filters */
const scenarios = (title, env, ...filters) =>
  run({
    title,
    command: process.execPath,
    args: ['node_modules/vitest/vitest.mjs', 'run', '--maxWorkers=1', '--reporter=verbose', ...filters],
    env,
    shown: true,
  });

const GOALS = {
  async start() {
    await install();
    await build('--filter=@dmlog/lab...');
    await node('a mirror on our log, in a real kernel', 'tooling/lab/dist/demo.js');
  },
  async test() {
    const system = installSystemPackages();
    await install();
    await Promise.all([
      system,
      build(),
      run({ title: 'lint', command: join(root, 'node_modules/.bin/biome'), args: ['check', '.'] }),
      run({ title: 'tidy', command: process.execPath, args: ['tooling/suite/tidy.mjs'] }),
      run({
        title: 'imports',
        command: join(root, 'node_modules/.bin/depcruise'),
        args: ['packages/*/src/**/*.ts', 'apps/*/src/**/*.ts'],
      }),
      run({ title: 'types', command: process.execPath, args: ['tooling/suite/types.mjs'] }),
    ]);
    await node('quick tests, and what is promised, on real kernels', 'tooling/suite/dist/run.js', 'quick');
  },
  /** The slow tests, after `test`. */
  async 'test:rest'() {
    await declarations();
    await node('slow tests and scenarios', 'tooling/suite/dist/run.js', 'slow');
  },
  /** What CI has no time for. */
  async 'test:long'() {
    await setUp();
    await declarations();
    await node('long tests', 'tooling/suite/dist/run.js', 'long');
  },
  async 'test:all'() {
    await GOALS.test();
    await GOALS['test:rest']();
    await GOALS['test:long']();
  },
  /** Faults in random order on machines with several processors, for ten minutes each, by a new seed. */
  async 'test:storm'() {
    process.env['DMLOG_STORM_MINUTES'] ??= '10';
    await setUp();
    await scenarios('storms', {}, 'storm');
  },
  /** The scenarios again, on emulated processors: too long for `test:all`. */
  async 'test:machines'() {
    await setUp();
    await declarations();
    for (const count of ['2', '4'])
      await scenarios(`${count} processors`, { DMLOG_LAB_PROCESSORS: count }, '--project=scenarios');
    await scenarios('clusters', { DMLOG_LAB_PROCESSORS: '2' }, 'cluster-promises', 'cluster-three');
  },
  /** With options only the part that they are for. */
  async bench() {
    await setUp();
    await node('singled against a program in C', 'tooling/bench/dist/cli.js', ...options);
    if (options.length === 0) await benchKernel();
  },
  'bench:kernel': () => setUp().then(benchKernel),
  async 'bench:cluster'() {
    await setUp();
    await node('clusterd against a program in C', 'tooling/bench/dist/cluster-cli.js', ...options);
  },
  /** Packages that can be installed from a folder. */
  tarballs: () => packed('tarballs'),
  /** The Debian package. */
  deb: () => packed('deb'),
  /** Publishes what is new. */
  release: () => packed('publish'),
};

/**
 * Builds all packages, and has this program of `tooling/packed` make something of them. @param {string}
 * program
 */
async function packed(program) {
  await install();
  await build();
  await declarations();
  await node(program, `tooling/packed/dist/${program}-cli.js`, ...options);
}

const goal = process.argv[2] ?? '';
if (!Object.hasOwn(GOALS, goal)) {
  console.error(`usage: bootstrap.mjs ${Object.keys(GOALS).join('|')}`);
  process.exit(64);
}
await GOALS[/** @type {keyof typeof GOALS} */ (goal)]();
