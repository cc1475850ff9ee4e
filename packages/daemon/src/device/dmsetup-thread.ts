import { Worker } from 'node:worker_threads';
import type { Dmsetup } from '@dmlog/device-mapper';

/** A suspend waits for all I/O of the device. A longer wait is a fault that needs the operator. */
const DMSETUP_MS_MAX = 60_000;

/**
 * Starting a process blocks the thread until the program was read from its disk. That may be the very mirror
 * that waits for this daemon, so the event loop must not be that thread.
 */
const THREAD = `
const { execFile } = require('node:child_process');
const { parentPort, workerData: { args, input, timeout } } = require('node:worker_threads');
const child = execFile('dmsetup', args, { timeout, killSignal: 'SIGKILL' }, (error, stdout, stderr) =>
  parentPort.postMessage({ stdout, problem: error === null ? null : stderr.trim() || error.message }));
child.stdin?.on('error', () => {});
child.stdin?.end(input);
`;

/** Runs `dmsetup` as `dmsetup` of @dmlog/device-mapper does, for the daemon that the mirrors wait for. */
export const dmsetupOnThread: Dmsetup = (args, input = '') =>
  new Promise((resolve, reject) => {
    const fail = (problem: string) => reject(new Error(`dmsetup ${args.join(' ')}: ${problem}`));
    const workerData = { args: [...args], input, timeout: DMSETUP_MS_MAX };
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
