import { rm } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { bundle, Coverage, type Order, type Report, runAll } from '../src/index.js';

/** A longer run: DMLOG_SIMULATOR_SEEDS=2000. */
const SEEDS = Number(process.env['DMLOG_SIMULATOR_SEEDS'] ?? 34);
/** Local mirrors whose legs fail flushes of the kernel's, and are exchanged. */
const DISK_SEEDS = [112, 145, 161, 166, 175, 187, 9892];
const orderOf = (seed: number): Order => ({ seed, steps: null, only: null, trace: false });

let path: string;

beforeAll(async () => {
  path = await bundle();
});

afterAll(async () => {
  await rm(path);
});

it(`nothing is found in seeds 1 to ${SEEDS}, and ${DISK_SEEDS}`, async () => {
  const coverage = new Coverage();
  const failures: Report[] = [];
  const seeds = new Set([...Array.from({ length: SEEDS }, (_, i) => i + 1), ...DISK_SEEDS]);
  await runAll(path, [...seeds].map(orderOf).values(), {
    threads: Math.min(2, availableParallelism()),
    onReport: (report) => {
      coverage.add(report.coverage);
      if (report.failure !== null) failures.push(report);
      return true;
    },
  });
  expect(
    failures.map(({ seed, failure }) => `seed ${seed}: ${failure?.invariant} ${failure?.message}`),
  ).toEqual([]);
  for (const situation of [
    'write acknowledged',
    'region recovered',
    'machine crash',
    'daemon death',
    'leg lost writes by a failed flush',
    'leg exchanged for an empty one',
  ] as const)
    expect(coverage.counts[situation], situation).toBeGreaterThan(0);
});
