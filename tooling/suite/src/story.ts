import { formatSeconds, summaryLines, type TestRecord } from './report.js';

/** One test file that has ended. */
export interface FileRecord {
  readonly path: string;
  readonly tests: readonly TestRecord[];
  readonly failed: boolean;
  readonly milliseconds: number;
}

/** The story of a run in lines for a person. Several runs that go on side by side may share one. */
export class Story {
  readonly #say: (line: string) => void;
  readonly #started = performance.now();
  readonly #tests: TestRecord[] = [];
  readonly #rigFailures: string[] = [];
  #files = 0;
  #done = 0;

  constructor(say: (line: string) => void = (line) => console.log(line)) {
    this.#say = say;
  }

  /** So many files more are to come. */
  expects(files: number): void {
    this.#files += files;
  }

  /** How many of all, since when, what, and how long it took. */
  ended({ path, tests, failed, milliseconds }: FileRecord): void {
    this.#done++;
    // A filter has left none of its tests.
    if (tests.length === 0 && !failed) return;
    this.#tests.push(...tests);
    const skipped = tests.filter(({ state }) => state === 'skipped').length;
    const mark = failed ? '✗' : skipped === tests.length ? '-' : '✓';
    const counts = `${tests.length - skipped} tests${skipped === 0 ? '' : `, ${skipped} skipped`}`;
    const place = `${String(this.#done).padStart(String(this.#files).length)}/${this.#files}`;
    const since = formatSeconds(performance.now() - this.#started).padStart(12);
    this.#say(`${place}${since}  ${mark} ${path} (${counts}, ${formatSeconds(milliseconds)})`);
  }

  /** The lab has repeated a boot or a download. The summary lists `line`. */
  rigFailed(line: string): void {
    this.#rigFailures.push(line);
  }

  /** What was skipped and why, the slowest tests, and how many there were. */
  end(): void {
    for (const line of ['', ...summaryLines(this.#tests, this.#rigFailures)]) this.#say(line);
  }
}
