import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { pageForEsbuild } from '@dmlog/config/page';
import { build, type Plugin } from 'esbuild';
import { type Mutation, mutate, mutatedFile } from './mutate.js';

/** Of this package, from `src` as from `dist`. */
const HERE = dirname(dirname(fileURLToPath(import.meta.url)));
export const ROOT = dirname(dirname(HERE));

/**
 * Builds the simulation from the sources of all packages, with a planted bug if asked for, and returns the
 * path of the bundle. Nothing in the tree is changed. What the daemon asks of Linux goes to
 * {@link STAND_INS}.
 */
export async function bundle(mutation: Mutation | null = null, entry = 'simulation.ts'): Promise<string> {
  const directory = join(HERE, 'build');
  mkdirSync(directory, { recursive: true });
  const name = mutation === null ? 'simulation' : `bug-${mutation.name.replace(/[^a-z0-9]+/gi, '-')}`;
  const outfile = join(directory, `${name}-${process.pid}.mjs`);
  await build({
    entryPoints: [join(HERE, 'src', entry)],
    outfile,
    bundle: true,
    platform: 'node',
    target: 'node20',
    format: 'esm',
    sourcemap: 'inline',
    conditions: ['dmlog-source'],
    // CommonJS dependencies of the daemon ask for Node's own modules by `require`.
    banner: {
      js: "import { createRequire as nodeRequire } from 'node:module'; const require = nodeRequire(import.meta.url);",
    },
    logLevel: 'error',
    plugins: [
      pageForEsbuild,
      standIns(),
      planted(
        [
          MANY_BOOTS,
          MANY_PROCESSES,
          PROMPT_EVENTS,
          UNREPORTED_RESUMES,
          UNREAD_LETTERS,
          UNMANAGED_EVENTS,
          UNREPORTED_TABLES,
          mutation ?? [],
          mutation?.given ?? [],
        ].flat(),
      ),
    ],
  });
  return outfile;
}

/** Which import, by which files of the product, gets which file of this package. */
const STAND_INS: readonly (readonly [RegExp, RegExp, string])[] = [
  [/^node:fs$|^@dmlog\/base$/, /daemon\/src\/state\//, 'memory-fs.ts'],
  [/^node:crypto$/, /daemon\/src\/cluster\/replicas\//, 'drawn-crypto.ts'],
  [
    /^node:fs(\/promises)?$/,
    /block-device\/src\/(sysfs|attributes|device-samples|missing-legs)\.ts/,
    'system/sysfs.ts',
  ],
  [/^@dmlog\/base$/, /block-device\/src\/leg-identity\.ts/, 'system/sysfs.ts'],
  [/^node:fs(\/promises)?$|^@dmlog\/base$/, /daemon\/src\/failover\/state-dir\.ts/, 'system/files.ts'],
  [/^node:fs\/promises$/, /^base\/src\/files\.ts/, 'system/files.ts'],
  [/^node:fs\/promises$/, /mirrors\/src\/(labels\/scan|devices\/block-device)\.ts/, 'system/sysfs.ts'],
  [/^node:crypto$/, /mirrors\/src\/labels\/|daemon\/src\/devices\/table-permits\.ts/, 'drawn-crypto.ts'],
  [
    /^node:(fs|fs\/promises|os)$|^@dmlog\/base$/,
    /mirrors\/src\/(labels\/disks|tables\/(live-table|labelled-tables|direct-reads)|operations\/remove)\.ts/,
    'system/machine-files.ts',
  ],
  [/\/short-file\.js$/, /./, 'system/sysfs.ts'],
  [/\/blkid\.js$/, /block-device\/src\/leg-content\.ts/, 'system/blkid.ts'],
  [/\/wake-mirror\.js$/, /./, 'system/wake-mirror.ts'],
  [/\/health-watch\.js$/, /./, 'system/health-watch.ts'],
  [/\/descriptor\.js$/, /./, 'system/descriptor.ts'],
  [
    /\/(binding|dmsetup|mapper-control)\.js$|^@dmlog\/block-device$/,
    /daemon\/src\/devices\/(store|live-mirror)\.ts/,
    'system/store-parts.ts',
  ],
];

/** A real process lives in one boot, and reads its id once. A simulating thread sees many boots. */
const MANY_BOOTS: Mutation = {
  name: 'many boots',
  file: 'packages/block-device/src/leg-identity.ts',
  find: 'boot ??= ',
  replace: 'boot = ',
};

/** Each daemon has its own variables. A simulating thread runs many daemons. */
const MANY_PROCESSES: readonly Mutation[] = [
  ['daemon/src/devices/labelled-store.ts', 'const OPEN = ', 'new Map<string, LabelledMirror>()'],
  ['daemon/src/devices/table-permits.ts', 'const unspent = ', 'new Set<string>()'],
  ['base/src/async.ts', 'const overdue = ', 'new Map<string, Promise<unknown>>()'],
].map(([file, declaration, value]) => ({
  name: 'many processes',
  file: `packages/${file}`,
  find: `${declaration}${value}`,
  replace: `${declaration}require(${JSON.stringify(join(HERE, 'src/system/per-process.ts'))}).perProcess(() => ${value})`,
}));

/** Where the model raises events at once, the daemon skips its wait for a late event. Named seeds keep their course. */
const PROMPT_EVENTS: Mutation = {
  name: 'prompt events',
  file: 'packages/daemon/src/leg-health/count-guard.ts',
  find: 'port, this.#mayMissEvent',
  replace: `port, this.#mayMissEvent && require(${JSON.stringify(join(HERE, 'src/system/system.ts'))}).currentSystem()?.eventLagMsMax !== undefined`,
};

/** Two more notes in each halt would change the course of the first series' named seeds. */
const UNREPORTED_RESUMES: readonly Mutation[] = [
  ['follower.ts', 'this.report.resumes = true'],
  ['leg-coordinator.ts', 'this.#resumers.update('],
].map(([file, find = '']) => ({
  name: 'unreported resumes',
  file: `packages/daemon/src/cluster/legs/${file}`,
  find,
  replace: `if (require(${JSON.stringify(join(HERE, 'src/excuses.ts'))}).playsLaterSeries()) ${find}`,
}));

/** One more query in each suspend would change the course of the named seeds of earlier series. */
const UNREAD_LETTERS: Mutation = {
  name: 'unread letters',
  file: 'packages/daemon/src/logs/device-io.ts',
  find: 'const mayBeLate = ',
  replace: `const mayBeLate = require(${JSON.stringify(join(HERE, 'src/excuses.ts'))}).playsSeries(88) && `,
};

/**
 * Worlds without a system have no sysfs, so the daemon gets the events by the log's uuid. Polls would change the course
 * of the named seeds of earlier series.
 */
const UNMANAGED_EVENTS: readonly Mutation[] = [
  {
    name: 'unmanaged events',
    file: 'packages/daemon/src/local-failover/served-legs.ts',
    find: '!this.#isLvms);',
    replace: `(this.labelled !== undefined || this.hasDirectReads || require(${JSON.stringify(join(HERE, 'src/excuses.ts'))}).playsSeries(166)));`,
  },
  {
    name: 'unmanaged events',
    file: 'packages/daemon/src/local-failover/leg-status-watch.ts',
    find: '() => findEvents(mirror.uuid, below)',
    replace: `() => require(${JSON.stringify(join(HERE, 'src/virtual-time.ts'))}).currentOwner()?.findEvents?.(mirror.uuid) ?? findEvents(mirror.uuid, below)`,
  },
];

/** Likewise, one more note after each reload. */
const UNREPORTED_TABLES: Mutation = {
  name: 'unreported tables',
  file: 'packages/daemon/src/cluster/legs/follower.ts',
  find: 'report.follows = ',
  replace: `if (require(${JSON.stringify(join(HERE, 'src/excuses.ts'))}).playsSeries(172)) report.follows = `,
};

function standIns(): Plugin {
  return {
    name: 'stand-ins',
    setup({ onResolve }) {
      for (const [filter, importers, file] of STAND_INS) {
        onResolve({ filter }, ({ importer }) =>
          importers.test(importer.split(`${ROOT}/packages/`)[1] ?? '')
            ? { path: join(HERE, 'src', file) }
            : undefined,
        );
      }
      // Native parts, and what loads them, are never reached.
      onResolve({ filter: /^(corosync-cpg-napi|netlink)$/ }, ({ path }) => ({ path, external: true }));
    },
  };
}

/** One plugin makes all changes, because esbuild takes a file from the first plugin that offers it. */
function planted(mutations: readonly Mutation[]): Plugin {
  return {
    name: 'planted-bugs',
    setup({ onLoad }) {
      // Read first: a bug that does not fit its source fails whether the file is reached or not.
      const sources = new Map<string, string>();
      for (const mutation of mutations) {
        const path = join(ROOT, mutation.file);
        const changed = sources.get(path);
        sources.set(path, changed === undefined ? mutatedFile(ROOT, mutation) : mutate(changed, mutation));
      }
      for (const [path, contents] of sources) {
        const filter = new RegExp(`${path.replaceAll(/[.\\/]/g, '\\$&')}$`);
        onLoad({ filter }, () => ({ contents, loader: 'ts' }));
      }
    },
  };
}
