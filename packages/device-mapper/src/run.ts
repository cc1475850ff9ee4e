import { execFile } from 'node:child_process';

/** A suspend waits for all I/O of the device. A longer wait is a fault that needs the operator. */
const DMSETUP_MS_MAX = 60_000;

/**
 * Runs `dmsetup` with these arguments and this standard input, and resolves with its standard output; rejects
 * with what it said.
 */
export type Dmsetup = (args: readonly string[], input?: string) => Promise<string>;

export const dmsetup: Dmsetup = (args, input = '') =>
  new Promise((resolve, reject) => {
    const options = { timeout: DMSETUP_MS_MAX, killSignal: 'SIGKILL' } as const;
    const child = execFile('dmsetup', [...args], options, (error, stdout, stderr) => {
      if (error === null) resolve(stdout);
      else reject(new Error(`dmsetup ${args.join(' ')}: ${saidOf(stderr) || error.message}`));
    });
    // It may end without reading: its status tells.
    child.stdin?.on('error', () => {});
    child.stdin?.end(input);
  });

/** What went wrong, in one line: dmsetup says "Command failed." behind it. */
function saidOf(stderr: string): string {
  const lines = stderr.split('\n').map((line) => line.trim());
  return lines.filter((line) => line !== '' && line !== 'Command failed.').join('; ');
}
