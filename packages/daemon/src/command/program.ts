import { CONFIG_DIR } from '../config/load.js';
import { endProcess } from '../lifecycle/end.js';
import { becomeIoFlusher } from '../lifecycle/io-path.js';
import { type Program, runCommand } from './command.js';
import { standardDisplay } from './display.js';
import { sizeThreadPool } from './thread-pool.js';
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
