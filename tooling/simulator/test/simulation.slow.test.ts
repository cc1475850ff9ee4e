import { rm } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { SERIES } from '../src/families.js';
import { bundle, Coverage, type Order, type Report, runAll, seedsOfRound } from '../src/index.js';
import { STORY_SEEDS } from './story-seeds.js';

const SEEDS_DEFAULT = 34;
/** A longer run: DMLOG_SIMULATOR_SEEDS=2000. */
const SEEDS = Number(process.env['DMLOG_SIMULATOR_SEEDS'] ?? SEEDS_DEFAULT);
/** Beside the scenarios a round takes seconds, and all of them minutes. */
const TIMEOUT_MS = 900_000 + SEEDS * 5000;
/** Mirrors whose legs fail flushes of the kernel's, and are exchanged. */
const DISK_SEEDS = [112, 145, 161, 166, 175, 187, 1066, 2557, 9892, 900_484];
/** The other families. A longer run has its share of each. */
const FAMILY_SEEDS = [
  1_000_001, 1_000_002, 1_000_020, 1_000_084, 1_000_264, 1_003_605, 1_004_640, 1_011_721, 2_000_004,
  2_000_020, 2_000_028, 3_000_114, 4_003_461, 4_004_573,
];
/** Worlds with direct reads. */
const READ_SEEDS = [
  1_000_017, 1_000_126, 1_000_185, 1_000_068, 1_000_100, 1_001_297, 1_002_373, 1_002_967, 1_004_321,
  3_000_003,
];
/** Worlds with hot extents. */
const HOT_SEEDS = [5_000_001, 5_000_002, 5_000_006, 5_000_011, 5_000_031, 5_000_037, 6_000_001];
/** Worlds with a labelled mirror. */
const LABEL_SEEDS = [
  ...Array.from({ length: 8 }, (_, i) => 7_000_001 + i),
  7_000_015,
  7_000_084,
  7_000_191,
  7_000_195,
  7_000_212,
  7_000_225,
  7_000_270,
  7_000_527,
  7_002_022,
  7_100_016,
  7_100_224,
  7_200_312,
  7_400_171,
  7_600_244,
  7_600_261,
  7_700_019,
  7_700_311,
  7_800_319,
  7_801_426,
  7_802_331,
  7_802_429,
  7_806_365,
  7_990_079,
  8_000_026,
  8_000_032,
  8_100_147,
  8_710_003,
];
/** Older stories that reach a rare situation. */
const RARE_SEEDS = [113_401_796, 811_422_287, 4_002_000_130, 4_200_000_354, 6_008_660_111, 9_210_420_061];
/** Stories that need more than their seed. */
const OTHER_STORIES = [
  // A node without daemon and marks has seen a leg pulled, and another node starts with that leg.
  { seed: 110_540_572, variation: 30 },
  // The first leg dies just after the drop of a rebuild's target.
  { seed: 1_121_038, without: ['failed-target', 'unrecorded-legs'] },
] as const;
/** The course of an older story has mostly changed since it found its fault. */
const isRecent = (seed: number): boolean => seed > 160 * SERIES;
const orderOf = (seed: number): Order => ({ seed, steps: null, only: null, trace: false });

let path: string;

beforeAll(async () => {
  path = await bundle();
});

afterAll(async () => {
  await rm(path);
});

async function expectNoFailure(orders: readonly Order[]): Promise<Coverage> {
  const coverage = new Coverage();
  const failures: Report[] = [];
  await runAll(path, orders.values(), {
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
  return coverage;
}

it(`nothing is found in seeds 1 to ${SEEDS}, and some more`, { timeout: TIMEOUT_MS }, async () => {
  const rounds = Array.from({ length: SEEDS }, (_, i) =>
    SEEDS > SEEDS_DEFAULT ? seedsOfRound(i + 1) : i + 1,
  );
  const seeds = new Set([
    ...rounds.flat(),
    ...DISK_SEEDS,
    ...FAMILY_SEEDS,
    ...READ_SEEDS,
    ...HOT_SEEDS,
    ...LABEL_SEEDS,
    ...RARE_SEEDS,
    ...STORY_SEEDS.filter(isRecent),
  ]);
  const orders = [
    ...[...seeds].map(orderOf),
    ...OTHER_STORIES.map((story) => ({ ...orderOf(story.seed), ...story })),
  ];
  const coverage = await expectNoFailure(orders);
  for (const situation of [
    'write acknowledged',
    'region recovered',
    'region copied by the daemon',
    'machine crash',
    'daemon death',
    'leg lost writes by a failed flush',
    'witness of a lost cache died',
    'leg exchanged for an empty one',
    'reconnect with an exchanged shared leg',
    'leg came back stale',
    'local mirror wrote without its log device',
    'log device taken back',
    'leg replaced',
    'cluster grew its mirror',
    'labelled mirror grew',
    'cluster went back to its old length',
    'boot with a stale leg first',
    'read went to a leg directly',
    'direct read went to the next leg',
    'direct read beside a stale leg that works',
    'leg of direct reads lost its cache',
    'read took the indirect path',
    'read waited for the read path',
    'suspend of the read path waited for the mirror',
    'command for the read path outlived its daemon',
    'bad sector rewritten by the daemon',
    'hot write acknowledged',
    'hot write held for a failed leg',
    'hot write went through the mirror',
    'daemon died while an extent was hot',
    'write of a label torn',
    'region made equal before its first write',
    'start without a member, by the witness',
    'daemon waited for a leg or its witness, and said so',
    'late write while recovery waits for fencing',
  ] as const)
    expect.soft(coverage.counts[situation], situation).toBeGreaterThan(0);
});

it('nothing is found in the older stories', { timeout: 2 * TIMEOUT_MS, tags: 'long' }, async () => {
  await expectNoFailure(STORY_SEEDS.filter((seed) => !isRecent(seed)).map(orderOf));
});

it('a run fails without an excuse that it has used', async () => {
  const reports: Report[] = [];
  const orders: Order[] = [orderOf(9_440_054), { ...orderOf(9_440_054), without: ['lost-cache-read'] }];
  await runAll(path, orders.values(), { threads: 1, onReport: (report) => reports.push(report) > 0 });
  expect(reports[0]?.excuses).toContain('lost-cache-read');
  expect(reports.map(({ failure }) => failure?.invariant)).toEqual([undefined, 'I4']);
});
