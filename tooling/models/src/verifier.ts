/** Has spin turn a model into a verifier, runs that, and reads its verdict. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

export type Verdict =
  /** No error, and the search was complete. */
  | { readonly kind: 'holds' }
  | { readonly kind: 'violated'; readonly promise: string }
  /** The search was truncated, or met an error that is no named promise. `said` is the verifier's output. */
  | { readonly kind: 'undecided'; readonly said: string };

/** What `settings.pml` reads. */
export interface Settings {
  /** The number of the rule that is taken out, or 0. */
  readonly without: number;
  readonly writes: number;
  readonly faults: number;
}

export interface Limits {
  readonly depthSteps?: number;
  readonly memoryMegabytes?: number;
}

export interface Verifier {
  search(settings: Settings): Promise<Verdict>;
  /** Deletes the verifier's folder. */
  remove(): Promise<void>;
}

export async function compileVerifier(
  modelPath: string,
  { depthSteps = 10_000, memoryMegabytes = 16_000 }: Limits = {},
): Promise<Verifier> {
  const cwd = await mkdtemp(join(tmpdir(), 'dmlog-model-'));
  const remove = (): Promise<void> => rm(cwd, { recursive: true, force: true });
  try {
    await run(cwd, 'spin', ['-a', modelPath]);
    const defines = ['-DSAFETY', '-DNOREDUCE', `-DMEMLIM=${memoryMegabytes}`];
    await run(cwd, 'cc', ['-O1', '-w', ...defines, '-o', 'pan', 'pan.c']);
  } catch (error) {
    await remove();
    throw error;
  }
  return {
    async search({ without, writes, faults }: Settings): Promise<Verdict> {
      const env = { WITHOUT: String(without), WRITES: String(writes), FAULTS: String(faults) };
      // -E: a state in which nothing more can happen is no error, as writes and faults are counted.
      return verdictOf(await run(cwd, './pan', ['-E', '-n', `-m${depthSteps}`, '-w24'], env));
    },
    remove,
  };
}

/** A truncated search also says "errors: 0", and ends with status 0. */
function verdictOf(said: string): Verdict {
  const promise = /assertion violated +!\((\w+)\)/.exec(said)?.[1];
  if (promise !== undefined) return { kind: 'violated', promise };
  const isTruncated = /Search not completed|depth too small|MEMLIM|out of memory/.test(said);
  return /errors: 0$/m.test(said) && !isTruncated ? { kind: 'holds' } : { kind: 'undecided', said };
}

async function run(cwd: string, program: string, args: string[], env = process.env): Promise<string> {
  try {
    return (await promisify(execFile)(program, args, { cwd, env })).stdout;
  } catch (cause) {
    // spin prints a model's syntax errors on its standard output.
    const { code, message, stdout = '' } = cause as NodeJS.ErrnoException & { stdout?: string };
    const advice = `${program} is missing. \`npm test\` installs it; or, as root: apt-get install spin gcc libc6-dev`;
    throw new Error(code === 'ENOENT' ? advice : `${message}${stdout}`, { cause });
  }
}
