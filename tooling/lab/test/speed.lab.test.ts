import { expect, it } from 'vitest';
import { type FioJob, fio } from '../src/fio.js';
import { type Machine, mirrorTable } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { useLab } from './support.js';

/**
 * What writes cost, against the kernel's own log and against what a naive daemon would do, in one machine.
 * Judged is how often they wait for the log device, which no busy host changes. Rates are printed, and judged
 * on demand (`DMLOG_LAB_LONG=1`): only their ratios mean anything, as the guest's kernel is some 40 times
 * slower per process switch than its host.
 */
const lab = useLab();

const GIB = 2 ** 30;
/** 1 GiB of a disk that takes memory only where it is written: `/dev/ram0` to `/dev/ram5`. */
const RAM_DISKS = `brd rd_nr=6 rd_size=${GIB / 1024}`;
const TARGET_SECTORS = GIB / 512;
/** One write of 4 KiB is one region: writes at random find a new region nearly each time, of 262144. */
const SMALL_REGION_SECTORS = 8;
/** Jiffies are 10 ms in the guest: 5 ms of delay cost a log write about 20. */
const LOG_DELAY_MS = 5;
const LONG = process.env['DMLOG_LAB_LONG'] === '1';
const ROUNDS = LONG ? 3 : 1;
const ROUND_SECONDS = 2;

/** Under the rivals' logs, and what they stand on. */
const LOG_DEVICES = [
  ['kernels-log', '/dev/ram4'],
  ['ours-log', '/dev/ram5'],
] as const;

/**
 * Two mirrors on memory that differ only in who keeps the log: the kernel or singled. The legs need no
 * resync.
 */
async function createRivals(machine: Machine): Promise<void> {
  const lengthSectors = TARGET_SECTORS;
  const rest = [SMALL_REGION_SECTORS, 'nosync'];
  const kernels = { kind: 'disk', args: ['/dev/mapper/kernels-log', ...rest] } as const;
  const ours = {
    kind: 'userspace',
    uuid: 'rival',
    type: 'disk',
    args: ['/dev/mapper/ours-log', ...rest],
  } as const;
  await machine.dmCreate(
    'kernels',
    mirrorTable({ lengthSectors, log: kernels, legs: ['/dev/ram0', '/dev/ram1'] }),
  );
  await machine.dmCreate('ours', mirrorTable({ lengthSectors, log: ours, legs: ['/dev/ram2', '/dev/ram3'] }));
}

async function removeRivals(machine: Machine): Promise<void> {
  await machine.dmRemove('ours');
  await machine.dmRemove('kernels');
}

interface Pace {
  readonly writesPerSecond: number;
  /** Writes to the log device for each write to the mirror. */
  readonly logWrites: number;
}
type Duel = Readonly<Record<'kernels' | 'ours', Pace>>;

/** Writes to a device-mapper device since it was made. */
async function writesTo(machine: Machine, name: string): Promise<number> {
  const { stdout } = await machine.run(
    `cat /sys/block/dm-$(dmsetup info -c --noheadings -o minor ${name})/stat`,
  );
  return Number(stdout.trim().split(/\s+/)[4]);
}

/** Medians of alternated rounds. A host that is busy for a while is so for both. */
async function duel(machine: Machine, what: string, job: Partial<FioJob>, rounds = ROUNDS): Promise<Duel> {
  const paces = { kernels: [] as Pace[], ours: [] as Pace[] };
  for (let round = 0; round < rounds; round++) {
    for (const name of ['kernels', 'ours'] as const) {
      const device = `/dev/mapper/${name}`;
      const seed = round + 1;
      const base = { device, pattern: 'randwrite', size: GIB, seconds: ROUND_SECONDS, seed } as const;
      const before = await writesTo(machine, `${name}-log`);
      const { writes, writesPerSecond } = await fio(machine, { ...base, ...job });
      const logWrites = ((await writesTo(machine, `${name}-log`)) - before) / writes;
      paces[name].push({ writesPerSecond, logWrites });
    }
  }
  const of = (all: readonly Pace[]): Pace => ({
    writesPerSecond: median(all.map(({ writesPerSecond }) => writesPerSecond)),
    logWrites: median(all.map(({ logWrites }) => logWrites)),
  });
  const result = { kernels: of(paces.kernels), ours: of(paces.ours) };
  const said = ({ writesPerSecond, logWrites }: Pace) =>
    `${writesPerSecond.toFixed(0)} writes/s and ${logWrites.toPrecision(2)} log writes for each`;
  const ratio = ratioOf(result).toPrecision(2);
  console.log(
    `${what}: kernel's disk log ${said(result.kernels)}, ours ${said(result.ours)}, ${ratio} times as fast`,
  );
  return result;
}

const ratioOf = ({ kernels, ours }: Duel): number => ours.writesPerSecond / kernels.writesPerSecond;

function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[values.length >> 1] as number;
}

/**
 * A RAM disk takes memory for what was written to it: the faster the host, the more of the legs is written
 * before a round is over.
 */
const MEMORY_MIB = 3072;
const HOT = { size: 4096 };

it('on a slow log device, a hot region costs no log writes, a sequence few, and random regions no more than with the kernel', async () => {
  const machine = await lab().boot({ memoryMiB: MEMORY_MIB, modules: [RAM_DISKS, 'dm-delay'] });
  // Clears are written three times as often as by default: within the rounds.
  const singled = await startSingled(machine, { args: ['--lazy-clear-ms', '1000', '--log-level', 'info'] });
  for (const [name, below] of LOG_DEVICES)
    await machine.dmCreate(name, `0 ${TARGET_SECTORS} delay ${below} 0 ${LOG_DELAY_MS}`);
  await createRivals(machine);

  const hot = await duel(machine, 'log device of 5 ms, one region', HOT, 1);
  const sequence = await duel(
    machine,
    'log device of 5 ms, regions in sequence',
    { pattern: 'write', size: 4096 * 117, seconds: undefined },
    1,
  );
  expect(sequence.ours.logWrites).toBeLessThan(1 / 16);
  const random = await duel(machine, 'log device of 5 ms, random regions', {});
  const deep = await duel(machine, 'log device of 5 ms, random regions, 8 writes at once', { depth: 8 });
  expect(hot.ours.logWrites).toBeLessThan(hot.kernels.logWrites / 10);
  expect(random.ours.logWrites).toBeLessThanOrEqual(random.kernels.logWrites);
  if (LONG) {
    expect(ratioOf(hot)).toBeGreaterThanOrEqual(10);
    expect(ratioOf(random)).toBeGreaterThanOrEqual(0.9);
    expect(ratioOf(deep)).toBeGreaterThanOrEqual(0.9);
  }

  // What the round trips to a process cost where the log device costs nothing: no promise, a figure for the
  // long run.
  if (LONG) {
    for (const [name, below] of LOG_DEVICES) {
      await machine.dmReload(name, `0 ${TARGET_SECTORS} linear ${below} 0`);
      await machine.dmSuspend(name, { noflush: true, nolockfs: true });
      await machine.dmResume(name);
    }
    await duel(machine, 'log device in memory, one region', HOT, 1);
    await duel(machine, 'log device in memory, random regions', {}, 1);
  }
  await removeRivals(machine);
  await singled.stop();
  await machine.halt();
});

it('writes far above the resync frontier do not wait for it, as they do with an honest hint', async () => {
  // So many regions (131072) that no host resyncs half of them while the writes last.
  const regionSectors = 16;
  const machine = await lab().boot({ memoryMiB: MEMORY_MIB, modules: [RAM_DISKS] });
  const rates: number[] = [];
  for (const faults of [undefined, { honestHint: true }]) {
    const singled = await startSingled(machine, faults === undefined ? {} : { faults });
    const log = { kind: 'userspace', uuid: 'large', type: 'core', args: [regionSectors] } as const;
    await machine.dmCreate(
      'm',
      mirrorTable({ lengthSectors: TARGET_SECTORS, log, legs: ['/dev/ram0', '/dev/ram1'] }),
    );
    const before = await machine.dmStatus('m');
    const job = { device: '/dev/mapper/m', pattern: 'randwrite', size: GIB / 16 } as const;
    rates.push((await fio(machine, { ...job, offset: GIB / 2, seconds: 3 })).writesPerSecond);
    const after = await machine.dmStatus('m');
    // It was resyncing all the while, and is not near to where the writes went.
    expect(after.inSyncCount).toBeGreaterThan(before.inSyncCount);
    expect(after.inSyncCount).toBeLessThan(after.regionCount / 2);
    await machine.dmRemove('m');
    await singled.stop();
  }
  const [ours, honest] = rates as [number, number];
  console.log(
    `above the resync frontier: ${ours.toFixed(0)} writes/s, with an honest hint ${honest.toFixed(1)}`,
  );
  expect(honest).toBeGreaterThan(0);
  // 250 ms a write, with an honest hint: what a busy host makes of ours is still more.
  expect(ours / honest).toBeGreaterThanOrEqual(LONG ? 10 : 2);
  await machine.halt();
});
