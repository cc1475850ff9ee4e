import { packageTests } from '@dmlog/config/vitest';

/** Its kernel starts programs twice as fast as Debian 12's. `npm test` runs on the kernel of the host's Debian. */
const FAST_SUITE = 'trixie';

interface Scenarios {
  readonly name: string;
  readonly all: string;
  readonly quick: string;
  /** More settings of vitest. */
  readonly more?: object;
}

/**
 * Settings for scenarios on real kernels. `quick`: what `npm test` runs of them, the promises that matter
 * most.
 */
export function scenarios({ name, all, quick, more = {} }: Scenarios) {
  const choices = { quick: { include: [quick] }, slow: { exclude: [quick] } };
  const chosen = choices[process.env['DMLOG_TESTS'] as keyof typeof choices];
  return packageTests({
    name,
    include: [all],
    exclude: [],
    ...chosen,
    env: { DMLOG_LAB_SUITE: process.env['DMLOG_LAB_SUITE'] ?? (chosen === choices.quick ? '' : FAST_SUITE) },
    // A guest on a busy host needs far longer for anything than a test without a kernel.
    expect: { poll: { timeout: 240_000 } },
    testTimeout: 600_000,
    // The first run downloads the kernel.
    hookTimeout: 600_000,
    teardownTimeout: 30_000,
    ...more,
  });
}
