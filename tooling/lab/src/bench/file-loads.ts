/** The workloads of `guest/file-load.c` on several file systems in turn, and the table of their rates. */
import { guestProgram } from '../guest-program.js';
import type { Machine } from '../machine.js';
import { median, medianInterval } from './median.js';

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

export interface Schedule {
  readonly rounds: number;
  /** Of each subject at each workload, in a round. More than one needs a single machine. */
  readonly turns: number;
  readonly turnMs: number;
}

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
        await machine.run(`mkdir ${directory} && ${loads.#program} fill ${directory}`);
      }
    for (const workload of WORKLOADS)
      if (WARM_WORKLOADS.includes(workload.name)) await loads.#measure([warmed], workload, WARM_MS);
    return loads;
  }

  /**
   * A Markdown table. The subjects take turns at each workload, so that they meet the same load of the host.
   * Their order is random, as a subject that keeps the daemon busy slows the next one down.
   */
  async table({ rounds, turns, turnMs }: Schedule, only: RegExp = /./): Promise<string> {
    const samples: Sample[] = [];
    const workloads = WORKLOADS.filter(({ name }) => only.test(name));
    for (let round = 0; round < rounds; round++)
      for (const workload of workloads) {
        const able = this.#subjects.filter(({ onlyReads }) => !(onlyReads && workload.writes));
        const order = Array.from({ length: turns }, () => shuffled(able)).flat();
        // Several machines must begin each turn together, and a long turn of others would let extents cool.
        for (const batch of turns === 1 ? order.map((subject) => [subject]) : [order]) {
          for (const subject of new Set(batch))
            if (workload.writes && subject.warmMs) await this.#measure([subject], workload, subject.warmMs);
          samples.push(...(await this.#measure(batch, workload, turnMs)));
        }
      }
    return tableOf(this.#subjects, workloads, samples);
  }

  /** One process on each machine works on these subjects, one after the other. */
  async #measure(subjects: readonly FileSubject[], workload: Workload, ms: number): Promise<Sample[]> {
    const printed = await Promise.all(
      this.#machines.map(async (machine) => {
        const stats = ['a', 'b'].map((key) => `${machine.device(key).replace('/dev', '/sys/block')}/stat`);
        const directories = subjects.map((subject) => directoryOf(subject, machine));
        const { stdout } = await machine.run(
          [this.#program, workload.name, ms, ...stats, ...directories].join(' '),
        );
        return stdout.split('\n');
      }),
    );
    return subjects.map((subject, turn) => {
      const results = printed.map((lines) => {
        const [units, seconds, reads] = (lines[turn] ?? '').split(' ').map(Number) as [
          number,
          number,
          number,
        ];
        return { units, reads, rate: units / seconds };
      });
      const sum = (key: 'units' | 'reads' | 'rate'): number =>
        results.reduce((all, one) => all + one[key], 0);
      return { workload, subject, rate: sum('rate'), readsPerUnit: sum('reads') / sum('units') };
    });
  }
}

const shuffled = <T>(all: readonly T[]): T[] =>
  all
    .map((one) => ({ one, key: Math.random() }))
    .sort((a, b) => a.key - b.key)
    .map(({ one }) => one);

const directoryOf = (subject: FileSubject, machine: Machine): string =>
  `${mountPoint(subject)}/${machine.name}`;

const whole = (value: number): string => Math.round(value).toLocaleString('en-US');

const rounded = (multiple: number): string => multiple.toFixed(multiple < 0.1 ? 3 : 2);

/** A multiple is the median of the turns' multiples: the host's load changes between turns. */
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
    const multiples = rates.map((rate, turn) => rate / (peers[turn] as Sample).rate);
    const interval = medianInterval(multiples)?.map(rounded).join(' to ');
    return `${rounded(median(multiples))}${interval === undefined ? '' : ` (${interval})`}`;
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
