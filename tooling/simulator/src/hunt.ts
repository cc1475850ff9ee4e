import { rm } from 'node:fs/promises';
import { bundle } from './bundle.js';
import { legParametersOf } from './dead-legs/parameters.js';
import { FAMILIES } from './families.js';
import type { Mutation } from './mutate.js';
import type { Report } from './orders.js';
import { parametersOf } from './parameters.js';
import { Simulator } from './pool.js';

export interface Found {
  readonly bug: string;
  /** Null: it survived. */
  readonly report: Report | null;
  /** Runs that were made. */
  readonly seeds: number;
}

/** Whether the seed's world runs the code that the bug is in. */
function isPlayedOn({ on }: Mutation, seed: number): boolean {
  const {
    clustered,
    kind,
    regionCount,
    plot,
    resizes,
    others,
    isGentle,
    disks,
    weights,
    reload,
    markAheadBytes,
  } = parametersOf(seed, null);
  switch (on) {
    case 'cluster':
      return clustered;
    case 'one machine':
      return !clustered;
    case 'large disk log':
      return kind === 'disk' && regionCount > 4096;
    case 'another length':
      return resizes.length > 0;
    case 'several mirrors':
      return others.length > 0;
    case 'daemons alone die':
      return clustered && kind === 'disk' && isGentle;
    case 'failed flushes':
      return !clustered && disks !== null;
    case 'failed flushes in a cluster':
      return clustered && disks !== null;
    case 'failed fsyncs':
      return !clustered && disks !== null && disks.flushRate > 0;
    case 'exchanged legs':
      return !clustered && disks !== null && disks.exchangeRate > 0;
    case 'lost state':
      return !clustered && weights.killDaemon > 0 && weights.damageState > 0 && reload === 'dmsetup';
    case 'marks ahead':
      return !clustered && kind === 'disk' && markAheadBytes > 0;
    case 'marks ahead in a cluster':
      return clustered && markAheadBytes > 0;
    case undefined:
      return true;
    default:
      return plot === on;
  }
}

/**
 * The run that is known to find the bug comes first. Any change of the product can give that run another course, but
 * its world still suits the bug. So its variations follow, with a new seed after every third.
 */
function* runsFor(mutation: Mutation): Generator<{ seed: number; variation: number }> {
  const { seed: known, variation: first = 0 } = mutation;
  let variation = first;
  for (const seed of seedsFor(mutation)) {
    if (known !== undefined) for (let i = 0; i < 3; i++) yield { seed: known, variation: variation++ };
    yield { seed, variation: 0 };
  }
}

/** Seeds from 1 on whose world runs the code in question. */
function* seedsFor(mutation: Mutation): Generator<number> {
  const before = Object.entries(FAMILIES).find(([name]) => name === mutation.on)?.[1];
  const fits = (seed: number): boolean =>
    before === undefined
      ? isPlayedOn(mutation, seed)
      : (mutation.needs?.(legParametersOf(seed, null)) ?? true);
  for (let seed = (before ?? 0) + 1; ; seed++) if (seed !== mutation.seed && fits(seed)) yield seed;
}

/** Simulates with a planted bug until it is found. `unbroken` has no bug; hunts share it, as a warm simulator is much faster. */
export async function hunt(
  mutation: Mutation,
  { runsMax, unbroken }: { runsMax: number; unbroken: Simulator },
): Promise<Found> {
  const path = await bundle(mutation);
  const simulator = new Simulator(path);
  const [first, ...given] = [mutation.given ?? []].flat();
  const givenPath = first && (await bundle({ ...first, given, name: `without ${mutation.name}` }));
  const control = givenPath === undefined ? unbroken : new Simulator(givenPath);
  let runs = 0;
  try {
    for (const run of runsFor(mutation)) {
      if (runs >= runsMax) break;
      runs++;
      const order = { ...run, steps: null, only: null, trace: false };
      const report = await simulator.run(order);
      if (report.failure === null) continue;
      // What is wrong without the bug, too, is another one.
      const without = await control.run(order);
      if (without.failure === null) return { bug: mutation.name, report, seeds: runs };
    }
    return { bug: mutation.name, report: null, seeds: runs };
  } finally {
    await simulator.close();
    await rm(path);
    if (givenPath !== undefined) await control.close().then(() => rm(givenPath));
  }
}

/** Some hunts at the same time. */
export async function huntAll(
  mutations: readonly Mutation[],
  options: {
    readonly threads: number;
    readonly runsMax: number;
    readonly onFound: (found: Found) => void;
  },
): Promise<void> {
  const left = [...mutations];
  const path = await bundle();
  const one = async () => {
    const unbroken = new Simulator(path);
    try {
      for (let next = left.shift(); next !== undefined; next = left.shift())
        options.onFound(await hunt(next, { runsMax: options.runsMax, unbroken }));
    } finally {
      await unbroken.close();
    }
  };
  try {
    await Promise.all(Array.from({ length: options.threads }, one));
  } finally {
    await rm(path);
  }
}
