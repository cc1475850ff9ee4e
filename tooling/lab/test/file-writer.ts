import { expect } from 'vitest';
import { shellQuote } from '../src/channel.js';
import { GUEST_DIRECTORY } from '../src/constants.js';
import type { GuestProcess, Machine } from '../src/index.js';
import { WAIT } from './cluster-rig.js';

const FILES = 24;
/** 64 KiB. */
const LINES = 1024;

/** `guest/file-writer.pl` at work. The host sees its acknowledgements, also after the machine has died. */
export class FileWriter {
  readonly #process: GuestProcess;
  readonly #directory: string;

  private constructor(process: GuestProcess, directory: string) {
    this.#process = process;
    this.#directory = directory;
  }

  /** Returns when a file is acknowledged. The writer is niced, or it would slow the daemons' commands. */
  static async start(machine: Machine, directory: string): Promise<FileWriter> {
    const program = shellQuote(`${GUEST_DIRECTORY}/file-writer.pl`);
    const process = await machine.start(`nice -n 10 perl ${program} ${directory} ${FILES} ${LINES}`);
    const writer = new FileWriter(process, directory);
    await writer.more(1);
    return writer;
  }

  get #count(): number {
    return this.#process.output().match(/^\d+\n/gm)?.length ?? 0;
  }

  /** Waits for so many acknowledgements more; by default until each file was written again. */
  async more(count = FILES): Promise<void> {
    const goal = this.#count + count;
    await expect.poll(() => this.#count >= goal || !this.#process.running, WAIT).toBe(true);
    expect(this.#count, this.#process.output()).toBeGreaterThanOrEqual(goal);
  }

  async end(): Promise<void> {
    this.#process.kill('SIGTERM');
    expect(await this.#process.exited, this.#process.output()).toBe(0);
  }

  /**
   * Has `reader` read the acknowledged files from the mirror. Each line has to be from the file's last write
   * that was acknowledged before, or from a later one. The writer may be at work meanwhile.
   */
  async verify(reader: Machine): Promise<void> {
    const count = this.#count;
    const files = Array.from({ length: Math.min(count, FILES) }, (_, file) => file);
    const { stdout } = await reader.run(`set -e
      echo 3 >/proc/sys/vm/drop_caches
      cd ${this.#directory}; grep -aH '' ${files.join(' ')} | uniq -c`);
    const rightLines = files.map(() => 0);
    const wrong: string[] = [];
    for (const run of stdout.trimEnd().split('\n')) {
      const [, lines, file, directory, number] = /^ *(\d+) (\d+):(\S+) (\d+) *$/.exec(run) ?? [];
      const isRight =
        directory === this.#directory &&
        Number(number) % FILES === Number(file) &&
        Number(number) >= count - FILES;
      if (isRight) rightLines[Number(file)] = (rightLines[Number(file)] as number) + Number(lines);
      else wrong.push(run.slice(0, 100));
    }
    expect({ wrong, rightLines }, `${reader.name} reads ${this.#directory} after ${count} writes`).toEqual({
      wrong: [],
      rightLines: files.map(() => LINES),
    });
  }
}
