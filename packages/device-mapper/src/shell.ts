/**
 * Runs system programs from small shells that stay for the next program. A daemon is large, so its forks are slow.
 * A spawn also blocks its thread until the program was read from disk, and that disk may be a mirror that waits for
 * the daemon. The waits of a shell block nothing.
 */

import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import type { Socket } from 'node:net';

/** Searched after PATH, which lacks them under cron. */
export const SYSTEM_PATH = '/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin';
/** The exit code of a shell that does not find a program. */
export const NOT_FOUND = 127;
/** udev's properties of some ten thousand devices. */
const OUTPUT_LENGTH_MAX = 64 << 20;
const IDLE_SHELLS_MAX = 4;

/** A signal ends the running program with its shell. An idle shell stays, as a clean-up may be about to use it. */
const PRELUDE = `pid=; trap '[ -z "$pid" ] || { kill -s KILL $pid; exit 130; }' INT TERM\n`;

export interface RunOptions {
  readonly timeoutMs: number;
  readonly input?: string;
  /** The program is not killed at the timeout, though the call fails. */
  readonly outlivesTimeout?: boolean;
}

/** Resolves with the program's standard output. Rejects with {@link ProgramError}. */
export type RunProgram = (program: string, args: readonly string[], options: RunOptions) => Promise<string>;

export class ProgramError extends Error {
  override readonly name = 'ProgramError';
  /** The message without the command. */
  readonly problem: string;
  /** Null: the program has not ended by itself. */
  readonly exitCode: number | null;
  /** The lines of its error output. */
  readonly errors: readonly string[];
  readonly output: string;

  constructor(command: readonly string[], end: number | string, printed = { output: '', errors: '' }) {
    const errors = printed.errors.split('\n').flatMap((line) => line.trim() || []);
    // `--retry` prints its error at each attempt.
    const problem = typeof end === 'string' ? end : [...new Set(errors)].join('; ') || `exit code ${end}`;
    super(`${command.join(' ')}: ${problem}`);
    this.problem = problem;
    this.exitCode = typeof end === 'string' ? null : end;
    this.errors = errors;
    this.output = printed.output;
  }
}

/** The environment for a system program: it is found in sbin, and its messages are not translated. */
export function systemProgramEnvironment(): Record<string, string | undefined> {
  const path = process.env['PATH'];
  return { ...process.env, PATH: path ? `${path}:${SYSTEM_PATH}` : SYSTEM_PATH, LC_ALL: 'C' };
}

interface Call {
  output: string;
  errors: string;
  /** Takes the exit code, or why there is none. */
  readonly end: (end: number | string) => void;
}

/** One `sh`. Only a running program keeps this process alive, and the shell ends with this process. */
export class Shell {
  /** The shell takes no more programs. */
  isClosed = false;
  /** Ends each answer on both outputs. No program prints this text. */
  readonly #marker = `end-${randomUUID()}`;
  readonly #child: ChildProcessByStdio<Socket, Socket, Socket>;
  #call: Call | null = null;

  /** @param descriptors stay open in the shell and its programs. */
  constructor(descriptors: readonly number[] = []) {
    const child = spawn('/bin/sh', [], {
      stdio: ['pipe', 'pipe', 'pipe', ...descriptors],
      env: systemProgramEnvironment(),
    }) as ChildProcessByStdio<Socket, Socket, Socket>;
    this.#child = child;
    child.once('error', ({ message }) => this.#abandon(message));
    child.once('exit', (code, signal) => this.#abandon(`its shell ended (${signal ?? code})`));
    child.unref();
    // A spawn that is out of descriptors has no streams, and emits its error.
    child.stdin
      ?.on('error', () => {})
      .unref()
      .write(PRELUDE);
    child.stdout?.setEncoding('utf8').on('data', this.#receiver('output')).unref();
    child.stderr?.setEncoding('utf8').on('data', this.#receiver('errors')).unref();
  }

  /** The previous program must have ended. */
  readonly run: RunProgram = (program, args, { timeoutMs, input = '', outlivesTimeout }) =>
    new Promise((resolve, reject) => {
      const command = [program, ...args];
      if ([...command, input].some((text) => text.includes('\0')))
        throw new ProgramError(command, 'a null byte cannot be passed to a program');
      const timer = setTimeout(() => {
        this.#child.kill(outlivesTimeout === true ? 'SIGKILL' : 'SIGTERM');
        this.#abandon(`no answer within ${timeoutMs / 1000} s`);
      }, timeoutMs);
      const call: Call = {
        output: '',
        errors: '',
        end: (end) => {
          clearTimeout(timer);
          this.#call = null;
          if (end === 0) resolve(call.output);
          else reject(new ProgramError(command, end, call));
        },
      };
      this.#call = call;
      // Some shells write a here-document to a file.
      const feed = input === '' ? '' : `printf %s ${quoted(input)} | `;
      this.#child.stdin?.write(
        `${feed}exec ${command.map(quoted).join(' ')} & pid=$!; wait $pid; code=$? pid=; ` +
          `printf '%3s%s' $code ${this.#marker}; printf %s ${this.#marker} >&2\n`,
      );
    });

  /** The shell ends after its running program. */
  close(): void {
    this.isClosed = true;
    this.#child.stdin?.end();
  }

  #receiver(stream: 'output' | 'errors'): (text: string) => void {
    return (text) => {
      const call = this.#call;
      if (call === null) return;
      call[stream] += text;
      if (call[stream].length > OUTPUT_LENGTH_MAX) {
        this.#child.kill('SIGTERM');
        return this.#abandon(`more than ${OUTPUT_LENGTH_MAX >> 20} MiB of output`);
      }
      const marker = this.#marker;
      if (!call.errors.endsWith(marker) || !call.output.endsWith(marker)) return;
      const codeAt = call.output.length - marker.length - 3;
      const code = Number(call.output.slice(codeAt, codeAt + 3));
      call.output = call.output.slice(0, codeAt);
      call.errors = call.errors.slice(0, -marker.length);
      call.end(code);
    };
  }

  /** A program can outlive its shell. What it prints then is no answer to another program. */
  #abandon(why: string): void {
    this.close();
    this.#call?.end(why);
  }
}

/** The argument as one word of a shell command. */
export const quoted = (argument: string): string => `'${argument.replaceAll("'", "'\\''")}'`;

/** Gives each program a shell to itself, so that none waits for another. */
export class ShellPool {
  #idle: Shell[] = [];
  /** What the idle shells have inherited. */
  #context = '';

  readonly run: RunProgram = async (program, args, options) => {
    this.prepare(1);
    const context = this.#context;
    const shell = this.#idle.pop() as Shell;
    try {
      return await shell.run(program, args, options);
    } finally {
      if (context === this.#context && this.#idle.length < IDLE_SHELLS_MAX) this.#idle.push(shell);
      else shell.close();
    }
  };

  /** Starts shells in advance, until so many are idle. */
  prepare(count: number): void {
    const context = processContext();
    if (context !== this.#context) for (const shell of this.#idle) shell.close();
    this.#context = context;
    this.#idle = this.#idle.filter(({ isClosed }) => !isClosed);
    while (this.#idle.length < count) this.#idle.push(new Shell());
  }
}

function processContext(): string {
  const inherited = JSON.stringify([process.geteuid?.(), process.env]);
  try {
    return inherited + process.cwd();
  } catch {
    return inherited; // The directory was removed.
  }
}

/** The shells of this process, for system programs. */
export const SHELLS: ShellPool = new ShellPool();
