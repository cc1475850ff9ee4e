import { writeSync } from 'node:fs';
import { CONFIG_DIR, standardDisplay } from '@dmlog/control/internal';
import { endProcess } from '../base/end-process.js';
import { becomeIoFlusher } from '../base/io-path.js';
import { type Program, runCommand } from './command.js';

/** The exit status of a filter whose reader has gone: 128 + SIGPIPE. */
const READER_GONE = 141;

/**
 * Writes all of `text` to standard output (1) or error (2). The write is synchronous, so a slow reader cannot
 * fill memory, and nothing is lost at exit. If the reader has gone (`| head`), the process ends silently,
 * like any filter. For commands only, never for a serving daemon.
 */
export function writeAll(fd: 1 | 2, text: string | Uint8Array): void {
  const bytes = typeof text === 'string' ? Buffer.from(text) : text;
  for (let at = 0; at < bytes.byteLength; ) {
    try {
      at += writeSync(fd, bytes, at);
    } catch (error) {
      const { code } = error as { code?: string };
      // The pipe is non-blocking and full: wait for its reader.
      if (code === 'EAGAIN') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
      else if (code === 'EPIPE') process.exit(READER_GONE);
      else throw error;
    }
  }
}

/**
 * A daemon's main function: runs the command line, then ends the process. Call it before anything else; see
 * {@link sizeThreadPool}.
 */
export function runProgram(program: Program): void {
  sizeThreadPool();
  runCommand(process.argv.slice(2), {
    ...program,
    out: (text) => writeAll(1, text),
    error: (text) => writeAll(2, text),
    display: standardDisplay(),
    configDirectory: CONFIG_DIR,
    // A service writes JSON, also to a console.
    isErrorTerminal: process.stderr.isTTY === true && process.env['NOTIFY_SOCKET'] === undefined,
    prepare: becomeIoFlusher,
  }).then((exitCode) => {
    process.exitCode = exitCode;
    endProcess(exitCode);
  });
}

/** Threads of libuv's pool, which makes all file system calls; the default is 4. */
export const THREAD_POOL_THREADS = '64';

/**
 * Enlarges the thread pool, unless the environment sets its size. A stalled log write or leg flush holds one
 * thread. With the default of 4 threads, 4 stalled devices would stop every other log of the machine.
 *
 * Must run before the pool is first used, because its size is read then, once. *That is why the program is
 * CommonJS*: Node reads an ES module's own file through the pool, so its first statement already comes too
 * late (seen on Node 20).
 */
export function sizeThreadPool(environment: NodeJS.ProcessEnv = process.env): void {
  environment['UV_THREADPOOL_SIZE'] ??= THREAD_POOL_THREADS;
}
