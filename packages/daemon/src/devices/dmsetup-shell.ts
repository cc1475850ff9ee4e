import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { closeSync, openSync } from 'node:fs';
import { constants } from 'node:os';
import type { Readable, Writable } from 'node:stream';
import { runOnThread, serialQueue } from '@dmlog/base';
import { loadBinding } from '@dmlog/connector';
import type { Dmsetup } from '@dmlog/device-mapper';
import { withoutUdevWait } from '@dmlog/device-mapper/internal';

/** A suspend waits for all I/O of the device. A longer wait is a fault that needs the operator. */
const DMSETUP_MS_MAX = 60_000;

type Shell = ChildProcessByStdio<Writable, Readable, Readable>;

interface Answer {
  out: string;
  error: string;
  readonly end: (problem: string | null) => void;
}

/**
 * Runs `dmsetup` commands in turn, from a shell that was started in advance. The daemon is large, so its
 * forks are slow. A spawn also blocks its thread until the program was read from disk, and that disk may be a
 * mirror that waits for the daemon. The shell is small, and its waits do not block the daemon.
 */
export class DmsetupShell {
  /** Ends each answer on both outputs. dmsetup never prints this text. */
  readonly #endMarker = `end-${randomUUID()}`;
  #shell: Shell | null = null;
  #answer: Answer | null = null;
  readonly #enqueue = serialQueue();
  readonly #lockPath: string | null;
  /** The shell and its commands inherit it, so the lock lasts until the last of them has ended. */
  #lock: number | null = null;

  /** @param lockPath Of all shells that name this file, only one runs commands at a time. */
  constructor(lockPath: string | null = null) {
    this.#lockPath = lockPath;
  }

  /**
   * False while another shell holds the lock, or a command that has outlived its shell. True if the lock file
   * or the addon cannot be opened.
   */
  isAlone(): boolean {
    this.prepare();
    try {
      return this.#lock === null || loadBinding().lockFile(this.#lock) !== constants.errno.EAGAIN;
    } catch {
      return true;
    }
  }

  /** Starts the shell, unless it runs. */
  prepare(): void {
    if (this.#shell !== null) return;
    this.#closeLock();
    this.#lock = openLock(this.#lockPath);
    const inherited = this.#lock === null ? [] : [this.#lock];
    const shell = spawn('sh', [], { stdio: ['pipe', 'pipe', 'pipe', ...inherited] }) as Shell;
    this.#shell = shell;
    const lose = (why: string): void => {
      if (this.#shell !== shell) return;
      this.#shell = null;
      this.#end(why);
    };
    shell.once('error', ({ message }) => lose(message));
    shell.once('exit', (code, signal) => lose(`its shell ended (${signal ?? code})`));
    shell.stdin.on('error', () => {});
    // A command can outlive its shell. What it prints then is no answer to the next command.
    const receive = (output: 'out' | 'error') => (text: string) => {
      if (this.#shell === shell) this.#receive(output, text);
    };
    shell.stdout.setEncoding('utf8').on('data', receive('out'));
    shell.stderr.setEncoding('utf8').on('data', receive('error'));
    // An orderly end of the daemon does not wait for a mirror.
    shell.unref();
    for (const stream of [shell.stdin, shell.stdout, shell.stderr])
      (stream as unknown as { unref?: () => void }).unref?.();
  }

  readonly run: Dmsetup = (args, input = '') => this.#enqueue(() => this.#execute(args, input));

  close(): void {
    this.#shell?.stdin.end();
    this.#closeLock();
  }

  #closeLock(): void {
    if (this.#lock !== null) closeSync(this.#lock);
    this.#lock = null;
  }

  #execute(args: readonly string[], input: string): Promise<string> {
    if (!this.isAlone()) throw new Error(`dmsetup ${args.join(' ')}: an earlier command has not ended`);
    const shell = this.#shell as Shell;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        this.#shell = null;
        shell.kill('SIGKILL');
        this.#end(`no end after ${DMSETUP_MS_MAX / 1000} s`);
      }, DMSETUP_MS_MAX);
      timer.unref();
      const answer: Answer = {
        out: '',
        error: '',
        end: (problem) => {
          clearTimeout(timer);
          this.#answer = null;
          if (problem === null) resolve(answer.out);
          else reject(new Error(`dmsetup ${args.join(' ')}: ${problem}`));
        },
      };
      this.#answer = answer;
      shell.stdin.write(
        `${commandLine(args, input)}\nprintf '%s %s\\n' ${this.#endMarker} $?; echo ${this.#endMarker} >&2\n`,
      );
    });
  }

  #receive(output: 'out' | 'error', text: string): void {
    const answer = this.#answer;
    if (answer === null) return;
    answer[output] += text;
    const [out, code] = answer.out.split(`${this.#endMarker} `);
    const [error, end] = answer.error.split(`${this.#endMarker}\n`);
    if (out === undefined || code?.endsWith('\n') !== true || end === undefined) return;
    answer.out = out;
    const message = (error ?? '').trim().split('\n').join('; ');
    answer.end(Number(code) === 0 ? null : message || `ended with ${code.trim()}`);
  }

  #end(problem: string): void {
    this.#answer?.end(problem);
  }
}

function openLock(path: string | null): number | null {
  try {
    return path === null ? null : openSync(path, 'a', 0o600);
  } catch {
    return null;
  }
}

/**
 * A here-document is avoided, as some shells write it to a file. A pipe costs a process, so a table of one
 * line goes into `--table`.
 */
function commandLine(args: readonly string[], input: string): string {
  const table = args[0] === 'load' && /^.+\n$/.test(input) ? ['--table', input.trim()] : [];
  const command = ['dmsetup', ...withoutUdevWait(args), ...table].map(quoted).join(' ');
  return input === '' || table.length > 0
    ? `${command} </dev/null`
    : `printf %s ${quoted(input)} | ${command}`;
}

const quoted = (argument: string): string => `'${argument.replaceAll("'", "'\\''")}'`;

/** Like `dmsetup` of @dmlog/device-mapper, but spawned from a thread, so that the daemon never blocks. */
export const dmsetupOnThread: Dmsetup = (args, input = '') =>
  runOnThread('dmsetup', withoutUdevWait(args), input, DMSETUP_MS_MAX);
