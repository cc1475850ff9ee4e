import { execFile } from 'node:child_process';

export interface ProgramResult {
  readonly isOk: boolean;
  readonly stdout: string;
}

/** The machine whose udev, systemd and settings decide what a boot does with mirrors. */
export interface BootHost {
  /** Put before each absolute path; empty for this machine. */
  readonly root: string;
  /** Runs a program. Never rejects: one that is absent, fails or takes too long is not ok. */
  readonly run: (program: string, args: readonly string[]) => Promise<ProgramResult>;
}

/** udev may have a backlog, and no command waits for it without an end. */
const PROGRAM_MS_MAX = 60_000;
/** udev's properties of some ten thousand devices. */
const OUTPUT_BYTES_MAX = 64 << 20;
/** cron's PATH lacks the sbin directories. */
export const PROGRAM_DIRECTORIES = ['/usr/sbin', '/usr/bin', '/sbin', '/bin'];

export const THIS_HOST: BootHost = {
  root: '',
  run: (program, args) =>
    new Promise((resolve) => {
      const PATH = [process.env['PATH'] ?? [], PROGRAM_DIRECTORIES].flat().join(':');
      const limits = { timeout: PROGRAM_MS_MAX, killSignal: 'SIGKILL', maxBuffer: OUTPUT_BYTES_MAX } as const;
      execFile(program, args, { ...limits, env: { ...process.env, PATH } }, (error, stdout) =>
        resolve({ isOk: error === null, stdout }),
      );
    }),
};
