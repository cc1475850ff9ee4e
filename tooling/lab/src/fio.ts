import type { Machine } from './machine.js';

/** What fio does to one device. */
export interface FioJob {
  /** Device node in the guest. */
  readonly device: string;
  /** fio's own spelling, `randwrite` and so on. */
  readonly pattern: 'write' | 'randwrite' | 'randread' | 'randrw';
  /** Where the job begins and how far it reaches, in bytes. */
  readonly offset?: number;
  readonly size: number;
  /** Runs for so many seconds, or until `ioBytes` were moved. */
  readonly seconds?: number | undefined;
  readonly ioBytes?: number;
  /** Requests under way at once. Default 1. */
  readonly depth?: number;
  /** Every block carries a checksum that is read back at the end, and one that differs fails the job. */
  readonly verify?: boolean;
  readonly seed?: number;
}

/** What came out of a job. */
export interface FioResult {
  readonly error: number;
  readonly writes: number;
  readonly writesPerSecond: number;
  readonly readsPerSecond: number;
}

/** Direct I/O in blocks of 4 KiB, as one command line. */
export function fioCommand(job: FioJob): string {
  const words = [
    `fio --name=job --filename=${job.device} --rw=${job.pattern} --offset=${job.offset ?? 0} --size=${job.size}`,
    '--direct=1 --bs=4k --thread --output-format=json',
    `--ioengine=${(job.depth ?? 1) > 1 ? `libaio --iodepth=${job.depth}` : 'psync'}`,
    `--randseed=${job.seed ?? 1}`,
  ];
  if (job.seconds !== undefined) words.push(`--time_based --norandommap --runtime=${job.seconds}`);
  if (job.ioBytes !== undefined) words.push(`--io_size=${job.ioBytes}`);
  if (job.verify === true) words.push('--verify=crc32c --do_verify=1 --verify_fatal=1');
  return words.join(' ');
}

/** Reads what fio printed; it may say a line before its JSON. */
export function fioResult(output: string): FioResult {
  const parsed = JSON.parse(output.slice(output.indexOf('{'), output.lastIndexOf('}') + 1)) as {
    jobs: { error: number; read: { iops: number }; write: { total_ios: number; runtime: number } }[];
  };
  const [job] = parsed.jobs;
  if (job === undefined) throw new Error(`fio reports no job: ${output}`);
  const { total_ios: writes, runtime } = job.write;
  return {
    error: job.error,
    writes,
    writesPerSecond: runtime === 0 ? 0 : (writes * 1000) / runtime,
    readsPerSecond: job.read.iops,
  };
}

/** Runs a job to its end. */
export async function fio(machine: Machine, job: FioJob): Promise<FioResult> {
  return fioResult((await machine.run(fioCommand(job), { timeoutMs: 300_000 })).stdout);
}

/** Ends every {@link fioLoop} of a machine after the pass that it is in, where it is there. */
const ENOUGH = '/run/tmp/enough';

/**
 * A shell script without single quotes: the job again and again, a line `passed` for each time, and at the
 * end what fio said of the last one. A pass that fails ends it. fio is niced, as each of its starts would slow
 * the start of a daemon.
 */
export function fioLoop(name: string, job: FioJob): string {
  const said = `/run/tmp/${name}.fio`;
  return `
set -e
while [ ! -e ${ENOUGH} ]; do
  nice -n 10 ${fioCommand(job)} > ${said} || { cat ${said}; exit 1; }
  echo passed; sleep 0.5
done
cat ${said}`;
}
