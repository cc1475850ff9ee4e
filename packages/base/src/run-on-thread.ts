import { SHARE_ENV, Worker } from 'node:worker_threads';

/**
 * Starting a process blocks the thread until the program was read from its disk. That may be the very mirror
 * that waits for this daemon, so the event loop must not be that thread.
 */
const THREAD = `
const { execFile } = require('node:child_process');
const { parentPort } = require('node:worker_threads');
parentPort.on('message', ({ program, args, input, timeout }) => {
  const child = execFile(program, args, { timeout, killSignal: 'SIGKILL' }, (error, stdout, stderr) =>
    parentPort.postMessage({ stdout, problem: error === null ? null : stderr.trim() || error.message }));
  child.stdin?.on('error', () => {});
  child.stdin?.end(input);
});
`;

/** A thread costs more than most commands, and commands come in series. It waits this long for the next. */
const IDLE_MS = 10_000;
/** Threads without a command, and the timers that end them. */
const idle = new Map<Worker, NodeJS.Timeout>();

function takeThread(): Worker {
  for (const [thread, timer] of idle) {
    clearTimeout(timer);
    idle.delete(thread);
    return thread;
  }
  const thread = new Worker(THREAD, { eval: true, env: SHARE_ENV });
  return thread.on('error', () => idle.delete(thread));
}

function keepThread(thread: Worker): void {
  const end = (): void => {
    idle.delete(thread);
    void thread.terminate();
  };
  idle.set(thread, setTimeout(end, IDLE_MS).unref());
}

/** Runs a program, and resolves with its output. Rejects with its error output if it fails or is too slow. */
export const runOnThread = (
  program: string,
  args: readonly string[],
  input: string,
  timeoutMs: number,
): Promise<string> =>
  new Promise((resolve, reject) => {
    const fail = (problem: string) => reject(new Error(`${program} ${args.join(' ')}: ${problem}`));
    const onError = ({ message }: Error) => fail(message);
    const onExit = (code: number) => fail(`its thread ended with ${code}`);
    const thread = takeThread().once('error', onError).once('exit', onExit);
    thread.once('message', ({ stdout, problem }: { stdout: string; problem: string | null }) => {
      keepThread(thread.off('error', onError).off('exit', onExit));
      if (problem === null) resolve(stdout);
      else fail(problem);
    });
    thread.postMessage({ program, args: [...args], input, timeout: timeoutMs });
    // An orderly end of the daemon does not wait for a mirror.
    thread.unref();
  });
