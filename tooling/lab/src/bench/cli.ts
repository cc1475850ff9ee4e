/**
 * `bench.js [name…] [--rounds N]`: what mirrors cost on real kernels, beside md
 * and by who keeps their log. `DMLOG_CMIRRORD` adds the reference daemon.
 */

import { parseArgs } from 'node:util';
import { formatTable } from '@dmlog/control/internal';
import { bootCluster } from '../cluster.js';
import { startClusterd } from '../clusterd.js';
import { CMIRRORD, startCmirrord } from '../cmirrord.js';
import { disk } from '../disk.js';
import { type Lab, openLab } from '../lab.js';
import type { Machine } from '../machine.js';
import { appPath } from '../programs.js';
import { startSingled } from '../singled.js';
import { ext4Files, ext4Reads, ext4Writes, gfs2Files, gfs2Reads, writeCost } from './files.js';
import { median } from './median.js';
import { REBUILD_COLUMNS, rebuildRates } from './rebuild.js';
import { JOBS, LEG_BYTES, type LogChoice, rateOf, resyncRate, slowLog, tableOf } from './workloads.js';

/** For each workload. V8 compiles code after thousands of requests, and the emulator translates it then. */
const WARM_SECONDS = 10;
const WARM_JOBS = ['first writes at random', 'hot rewrites', 'reads'] as const;
/** Each measurement has a part of the mirror that no other has written. */
const PARTS_MIN = 16;
const partsFor = (count: number): number => Math.max(PARTS_MIN, 2 ** Math.ceil(Math.log2(count)));
const QUIET = ['--log-level', 'info'];

interface Subject {
  readonly name: string;
  readonly logs: readonly LogChoice[];
  readonly start?: (machine: Machine) => Promise<unknown>;
}

const CLUSTERED = [{ type: 'clustered-disk' }, { type: 'clustered-core' }];
const SUBJECTS: readonly Subject[] = [
  { name: 'kernel', logs: ['disk', 'core'].map((type) => ({ type, inKernel: true })) },
  {
    name: 'singled',
    logs: [{ type: 'disk' }, { type: 'core' }],
    start: (m) => startSingled(m, { args: QUIET }),
  },
  { name: 'clusterd', logs: CLUSTERED, start: (m) => startClusterd(m, { args: QUIET }) },
  ...(CMIRRORD === undefined ? [] : [{ name: 'cmirrord', logs: CLUSTERED, start: startCmirrord }]),
];

function boot(lab: Lab, machines: number) {
  const disks = {
    a: disk(LEG_BYTES, { shared: true }),
    b: disk(LEG_BYTES, { shared: true }),
    log: disk('1M', { shared: true }),
  };
  return bootCluster(lab, {
    machines,
    disks,
    // Six emulated processors would measure the host's two.
    processors: machines === 1 ? 2 : 1,
    memoryMiB: 512,
    modules: ['dm-delay'],
    tokenMs: 10_000,
  });
}

async function medianOf(rounds: number, measure: (round: number) => Promise<number>): Promise<number> {
  const values: number[] = [];
  for (let round = 0; round < rounds; round++) values.push(await measure(round));
  return median(values);
}

/** Rates, and their ratios to the first row. */
function print(title: string, columns: readonly string[], rows: ReadonlyMap<string, number[]>): void {
  const [first = []] = rows.values();
  const cell = (rate: number, i: number): string =>
    `${rate.toFixed(0)} (${(rate / (first[i] as number)).toFixed(2)} x)`;
  const lines = [...rows].map(([name, rates]) => [name, ...rates.map(cell)]);
  console.log(`\n${title}\n${formatTable([['', ...columns], ...lines]).join('\n')}`);
}

/** A machine of the subject's own, with its daemon warm. */
async function prepare(lab: Lab, { name, logs, start }: Subject) {
  const cluster = await boot(lab, 1);
  const { machine } = cluster.node(1);
  if (start !== undefined) {
    await start(machine);
    await slowLog(machine, 0);
    await machine.dmCreate('m', tableOf(machine, logs[0] as LogChoice));
    for (const job of WARM_JOBS) await rateOf(machine, job, 0, 1, WARM_SECONDS);
    await machine.dmRemove('m');
    await machine.dmRemove('log');
  }
  await slowLog(machine);
  return { name, logs, cluster, machine };
}

/** The subjects take turns in each round, so that all meet the same load of the host. */
async function oneMachine(lab: Lab, rounds: number): Promise<void> {
  const subjects = [];
  for (const subject of SUBJECTS) subjects.push(await prepare(lab, subject));
  const jobs = Object.keys(JOBS) as (keyof typeof JOBS)[];
  const rows = new Map<string, number[]>();
  for (const kind of [0, 1]) {
    const runs = subjects.map(({ name, machine, logs }) => ({
      name,
      machine,
      log: logs[kind] as LogChoice,
      rates: jobs.map((): number[] => []),
    }));
    for (const { machine, log } of runs) await machine.dmCreate('m', tableOf(machine, log));
    for (const [i, job] of jobs.entries())
      for (let round = 0; round < rounds; round++)
        for (const { machine, rates } of runs)
          rates[i]?.push(await rateOf(machine, job, i * rounds + round, partsFor(jobs.length * rounds)));
    for (const { name, machine, log, rates } of runs) {
      await machine.dmRemove('m');
      rows.set(`${name} ${log.type}`, [...rates.map(median), await resyncRate(machine, log)]);
    }
  }
  print('One machine, log device behind 5 ms: a second', [...jobs, 'regions resynced'], rows);
  if (CMIRRORD === undefined) console.log('cmirrord is not measured: DMLOG_CMIRRORD names none');
  await commands(subjects[0]?.machine as Machine, rounds);
  for (const { cluster } of subjects) await cluster.powerCut();
}

async function commands(machine: Machine, rounds: number): Promise<void> {
  await startSingled(machine, { args: QUIET });
  const ctl = `node ${appPath('dmlogctl')}`;
  const legs = `${machine.device('a')} ${machine.device('b')}`;
  const lines = {
    'node -e 0': 'node -e 0',
    'dmlogctl status': `${ctl} status`,
    'dmlogctl mirror create': `${ctl} mirror create m --leg ${legs} --sync nosync --force`,
    'dmsetup create': `dmsetup create m --table '${tableOf(machine, { type: 'core' })}'`,
  };
  const rows = new Map<string, number[]>();
  for (const [name, line] of Object.entries(lines)) {
    const time = async (): Promise<number> => {
      const from = performance.now();
      await machine.run(line);
      const ms = performance.now() - from;
      if (name.endsWith('create')) await machine.dmRemove('m');
      return ms;
    };
    rows.set(name, [await medianOf(rounds, time)]);
  }
  print('Commands', ['milliseconds'], rows);
}

async function threeMachines(lab: Lab, rounds: number): Promise<void> {
  const cluster = await boot(lab, 3);
  const onEach = <T>(act: (machine: Machine, index: number) => Promise<T>): Promise<T[]> =>
    Promise.all(cluster.nodes.map(({ machine }, index) => act(machine, index)));
  await onEach((machine) => slowLog(machine));
  const job = 'first writes in sequence';
  const parts = partsFor(cluster.nodes.length * rounds);
  const rows = new Map<string, number[]>();
  for (const more of [['--mark-ahead-bytes', '0'], []]) {
    const daemons = await onEach((machine) => startClusterd(machine, { args: [...QUIET, ...more] }));
    await onEach((machine) => machine.dmCreate('m', tableOf(machine, { type: 'clustered-disk' })));
    const rate = await medianOf(rounds, async (round) => {
      const rates = await onEach((machine, i) => rateOf(machine, job, i * rounds + round, parts, 8));
      return rates.reduce((sum, one) => sum + one) / rates.length;
    });
    rows.set(['clusterd', ...more].join(' '), [rate]);
    await onEach((machine) => machine.dmRemove('m'));
    await Promise.all(daemons.map((daemon) => daemon.stop()));
  }
  print('Three machines that all write, log device behind 5 ms: a second and machine', [job], rows);
  await cluster.powerCut();
}

async function rebuilds(lab: Lab, rounds: number): Promise<void> {
  for (const delayMs of [0, 4]) {
    const rows = await rebuildRates(lab, delayMs, rounds);
    const medians = [...rows].map(([name, rates]): [string, number[]] => [name, rates.map(median)]);
    print(`A rebuild on disks of ${delayMs} ms: a second`, REBUILD_COLUMNS, new Map(medians));
  }
}

const BENCHMARKS = [
  { name: 'files', run: ext4Files, rounds: 5 },
  { name: 'reads', run: ext4Reads, rounds: 5, isPart: true },
  { name: 'writes', run: ext4Writes, rounds: 5, isPart: true },
  { name: 'write-cost', run: writeCost, rounds: 9, isPart: true },
  { name: 'gfs2', run: gfs2Files, rounds: 5 },
  { name: 'gfs2-reads', run: gfs2Reads, rounds: 7, isPart: true },
  { name: 'machine', run: oneMachine, rounds: 3 },
  { name: 'cluster', run: threeMachines, rounds: 3 },
  { name: 'rebuild', run: rebuilds, rounds: 3 },
];

function usage(): never {
  console.error(`usage: bench:kernel [${BENCHMARKS.map(({ name }) => name).join('|')}]... [--rounds N]`);
  process.exit(64);
}

/** The benchmarks that the command line names, or all that are no part of another. */
function chosen(): typeof BENCHMARKS {
  try {
    const { positionals, values } = parseArgs({
      options: { rounds: { type: 'string' } },
      allowPositionals: true,
    });
    if (!/^[1-9]\d?$/.test(values.rounds ?? '1')) usage();
    const named = positionals.map((word) => BENCHMARKS.find(({ name }) => name === word) ?? usage());
    return (named.length > 0 ? named : BENCHMARKS.filter(({ isPart }) => !isPart)).map((one) => ({
      ...one,
      rounds: Number(values.rounds ?? one.rounds),
    }));
  } catch {
    return usage();
  }
}

const benchmarks = chosen();
const lab = await openLab();
try {
  for (const { run, rounds } of benchmarks) await run(lab, rounds);
} catch (error) {
  lab.noteFailure();
  throw error;
} finally {
  await lab.close();
}
