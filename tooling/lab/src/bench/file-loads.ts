/** The workloads of `guest/file-load.c` on several file systems in turn, and the table of their rates. */
import { guestProgram } from '../guest-program.js';
import type { Machine } from '../machine.js';
import { median } from './median.js';

interface Workload {
  /** As `file-load` knows it. */
  readonly name: string;
  readonly title: string;
  readonly unit: string;
  readonly writes?: boolean;
}

const READ_LARGE: Workload = { name: 'read-large', title: 'read a large file', unit: 'MiB/s' };
const WORKLOADS: readonly Workload[] = [
  READ_LARGE,
  { name: 'read-small', title: 'read small files', unit: 'files/s' },
  { name: 'read-random', title: 'random reads, 1 deep', unit: 'IOPS' },
  { name: 'read-deep', title: 'random reads, 16 deep', unit: 'IOPS' },
  { name: 'write-new', title: 'write a file', unit: 'MiB/s', writes: true },
  { name: 'write-deep', title: 'random writes, 16 deep', unit: 'IOPS', writes: true },
  { name: 'write-synced', title: 'write and fdatasync', unit: 'IOPS', writes: true },
];
/** V8 compiles the daemon's code after thousands of requests, and an emulator translates it then. */
const WARM_WORKLOADS = ['read-deep', 'write-deep', 'write-synced'];
const WARM_MS = 6000;
/** Requests are counted for so much of the large file. */
const COUNTED_MIB = 16;

/** A mirror whose file system is mounted at {@link mountPoint} on all machines. */
export interface FileSubject {
  readonly name: string;
  readonly title: string;
  /** The md array that its rates are multiples of. Such an array has none itself. */
  readonly peer?: FileSubject;
  readonly onlyReads?: boolean;
  /** Each workload that writes runs for so long before it is measured. */
  readonly warmMs?: number;
}

export const mountPoint = ({ name }: FileSubject): string => `/mnt/${name}`;

interface Sample {
  readonly workload: Workload;
  readonly subject: FileSubject;
  /** Units a second, of all machines together. */
  readonly rate: number;
  readonly readsPerUnit: number;
}

/** All machines work at once, each in a directory of its own. Their legs lie on the disks `a` and `b`. */
export class FileLoads {
  readonly #machines: readonly Machine[];
  readonly #subjects: readonly FileSubject[];
  readonly #program: string;

  private constructor(machines: readonly Machine[], subjects: readonly FileSubject[], program: string) {
    this.#machines = machines;
    this.#subjects = subjects;
    this.#program = program;
  }

  /** Writes the files, and warms the daemon up on `warmed`. */
  static async prepare(
    machines: readonly Machine[],
    subjects: readonly FileSubject[],
    warmed: FileSubject,
  ): Promise<FileLoads> {
    const loads = new FileLoads(machines, subjects, await guestProgram('file-load'));
    for (const subject of subjects)
      for (const machine of machines) {
        const directory = directoryOf(subject, machine);
        await machine.run(`mkdir ${directory} && ${loads.#program} ${directory} fill`);
      }
    for (const name of WARM_WORKLOADS) await loads.#measure(warmed, name, WARM_MS);
    return loads;
  }

  /**
   * A Markdown table. The subjects take turns at each workload, so that they meet the same load of the host,
   * and each round begins with another one.
   */
  async table(rounds: number, measureMs: number, only: RegExp = /./): Promise<string> {
    const samples: Sample[] = [];
    const workloads = WORKLOADS.filter(({ name }) => only.test(name));
    for (let round = 0; round < rounds; round++)
      for (const workload of workloads) {
        const able = this.#subjects.filter(({ onlyReads }) => !(onlyReads && workload.writes));
        const first = round % able.length;
        for (const subject of [...able.slice(first), ...able.slice(0, first)]) {
          if (workload.writes && subject.warmMs) await this.#measure(subject, workload.name, subject.warmMs);
          samples.push({ workload, subject, ...(await this.#measure(subject, workload.name, measureMs)) });
        }
      }
    return tableOf(this.#subjects, workloads, samples);
  }

  async #measure(
    subject: FileSubject,
    workload: string,
    ms: number,
  ): Promise<Pick<Sample, 'rate' | 'readsPerUnit'>> {
    const results = await Promise.all(
      this.#machines.map(async (machine) => {
        const stats = ['a', 'b'].map((key) => `${machine.device(key).replace('/dev', '/sys/block')}/stat`);
        const words = [this.#program, directoryOf(subject, machine), workload, ms, ...stats];
        const { stdout } = await machine.run(words.join(' '));
        const [units, seconds, reads] = stdout.split(' ').map(Number) as [number, number, number];
        return { units, reads, rate: units / seconds };
      }),
    );
    const sum = (key: 'units' | 'reads' | 'rate'): number => results.reduce((all, one) => all + one[key], 0);
    return { rate: sum('rate'), readsPerUnit: sum('reads') / sum('units') };
  }
}

const directoryOf = (subject: FileSubject, machine: Machine): string =>
  `${mountPoint(subject)}/${machine.name}`;

const whole = (value: number): string => Math.round(value).toLocaleString('en-US');

/** A multiple is the median of the rounds' multiples: the host's load changes between rounds. */
function tableOf(
  subjects: readonly FileSubject[],
  workloads: readonly Workload[],
  samples: readonly Sample[],
): string {
  const of = (workload: Workload, subject: FileSubject): Sample[] =>
    samples.filter((sample) => sample.workload === workload && sample.subject === subject);
  const cell = (workload: Workload, subject: FileSubject): string => {
    const rates = of(workload, subject).map(({ rate }) => rate);
    if (rates.length === 0) return '';
    if (subject.peer === undefined) return `${whole(median(rates))} ${workload.unit}`;
    const peers = of(workload, subject.peer);
    const multiple = median(rates.map((rate, round) => rate / (peers[round] as Sample).rate));
    return multiple.toFixed(multiple < 0.1 ? 3 : 2);
  };
  const requests = (subject: FileSubject): string =>
    whole(COUNTED_MIB * median(of(READ_LARGE, subject).map(({ readsPerUnit }) => readsPerUnit)));
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`;
  return [
    line(['workload', ...subjects.map(({ title }) => title)]),
    `|---|${'---:|'.repeat(subjects.length)}`,
    ...workloads.map((workload) => line([workload.title, ...subjects.map((one) => cell(workload, one))])),
    ...(workloads.includes(READ_LARGE)
      ? [line([`disk requests to read ${COUNTED_MIB} MiB`, ...subjects.map(requests)])]
      : []),
  ].join('\n');
}
