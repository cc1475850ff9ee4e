import { fileURLToPath } from 'node:url';
import { configDefaults, defineConfig } from 'vitest/config';
import { pageForVitest } from './page.mjs';

/** Tests that need more than a few seconds, or much of the machine. */
const SLOW = ['test/**/*.slow.test.ts'];
const ALL = ['test/**/*.test.ts'];

/** `DMLOG_TESTS`: `quick` is what `npm test` runs, `slow` the rest. Without it a package runs all it has. */
const CHOICES = {
  quick: { exclude: [...configDefaults.exclude, ...SLOW] },
  // They share the machine with emulators.
  slow: { include: SLOW, testTimeout: 300_000 },
};

/**
 * For tests that need the whole machine, or a cluster of their own: corosync notices a busy machine. They run
 * after those of all other packages.
 */
export const ONE_AT_A_TIME = { fileParallelism: false, sequence: { groupOrder: 1 } };

/**
 * For packages whose tests leave nothing behind in their process: all files share one process, and load the
 * sources once.
 */
export const ONE_PROCESS = { isolate: false };

/**
 * Timeouts are for tests that hang, not for machines that are busy. Tests run against the sources of every
 * workspace package, never against a stale build.
 */
export function packageTests(test = {}) {
  const conditions = ['dmlog-source', 'node', 'import', 'module', 'default'];
  return defineConfig({
    plugins: [pageForVitest],
    resolve: { conditions },
    ssr: { resolve: { conditions, externalConditions: conditions } },
    test: {
      include: ALL,
      passWithNoTests: false,
      setupFiles: [fileURLToPath(new URL('fake-sleep.mjs', import.meta.url))],
      tags: [{ name: 'long', description: 'Left to `npm run test:long`, so that CI ends in time.' }],
      // Sources are translated once, not once a run.
      experimental: { fsModuleCache: true },
      testTimeout: 60_000,
      hookTimeout: 120_000,
      expect: { poll: { timeout: 20_000 } },
      ...CHOICES[process.env['DMLOG_TESTS']],
      ...test,
    },
  });
}
