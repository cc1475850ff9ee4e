import { Worker } from 'node:worker_threads';

/**
 * Starting a process blocks the thread until the program was read from its disk. That may be the very mirror
 * that waits for this daemon, so the event loop must not be that thread.
 */
const THREAD = `
const { execFile } = require('node:child_process');
const { parentPort, workerData: { program, args, input, timeout } } = require('node:worker_threads');
const child = execFile(program, args, { timeout, killSignal: 'SIGKILL' }, (error, stdout, stderr) =>
  parentPort.postMessage({ stdout, problem: error === null ? null : stderr.trim() || error.message }));
child.stdin?.on('error', () => {});
child.stdin?.end(input);
`;

/** Runs a program, and resolves with its output. Rejects with what it said if it fails or is too slow. */
export const runOnThread = (
  program: string,
  args: readonly string[],
  input: string,
  timeoutMs: number,
): Promise<string> =>
  new Promise((resolve, reject) => {
    const fail = (problem: string) => reject(new Error(`${program} ${args.join(' ')}: ${problem}`));
    const workerData = { program, args: [...args], input, timeout: timeoutMs };
    const thread = new Worker(THREAD, { eval: true, workerData });
    thread.once('message', ({ stdout, problem }: { stdout: string; problem: string | null }) => {
      if (problem === null) resolve(stdout);
      else fail(problem);
    });
    thread.once('error', ({ message }) => fail(message));
    thread.once('exit', (code) => fail(`its thread ended with ${code}`));
    // An orderly end of the daemon does not wait for a mirror.
    thread.unref();
  });
