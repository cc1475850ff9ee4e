import { CONFIG_DIR, standardDisplay } from '@dmlog/control/internal';
import { endProcess } from '../base/end-process.js';
import { becomeIoFlusher } from '../base/io-path.js';
import { type Program, runCommand } from './command.js';
import { writeAll } from './write-all.js';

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
 * late (measured on Node 20: 4 threads stay 4).
 */
export function sizeThreadPool(environment: NodeJS.ProcessEnv = process.env): void {
  environment['UV_THREADPOOL_SIZE'] ??= THREAD_POOL_THREADS;
}
