import { existsSync } from 'node:fs';
import { namesIn } from '@dmlog/base';
import { ProgramError, SHELLS } from '@dmlog/device-mapper/internal';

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

/** udev may have a backlog, and no command may wait for it for ever. */
const PROGRAM_MS_MAX = 60_000;
const PROGRAM_DIRECTORIES = ['/usr/sbin', '/usr/bin', '/sbin', '/bin'];

export const THIS_HOST: BootHost = {
  root: '',
  run: (program, args) =>
    SHELLS.run(program, args, { timeoutMs: PROGRAM_MS_MAX }).then(
      (stdout) => ({ isOk: true, stdout }),
      (error: unknown) => ({ isOk: false, stdout: error instanceof ProgramError ? error.output : '' }),
    ),
};

/** The rules of packaging/udev. */
export const UDEV_RULES = '63-zz-dmlog.rules';

/**
 * The effective path of a file that udev or systemd reads, such as `udev/rules.d/…`. Null: it is not
 * installed.
 */
export function installedPath({ root }: BootHost, path: string): string | null {
  const paths = ['/etc', '/run', '/usr/local/lib', '/usr/lib', '/lib'].map((top) => `${top}/${path}`);
  return paths.find((candidate) => existsSync(`${root}${candidate}`)) ?? null;
}

export const hasProgram = ({ root }: BootHost, name: string): boolean =>
  PROGRAM_DIRECTORIES.some((directory) => existsSync(`${root}${directory}/${name}`));

export const hasUdevRules = (host: BootHost): boolean =>
  installedPath(host, `udev/rules.d/${UDEV_RULES}`) !== null;

/** The socket is there from just before udev's start. */
export const runsUdev = ({ root }: BootHost): boolean => existsSync(`${root}/run/udev/control`);

/** See sd_booted(3). */
export const runsSystemd = ({ root }: BootHost): boolean => existsSync(`${root}/run/systemd/system`);

/** clusterd where a unit wants it, else singled. */
export function enabledDaemon({ root }: BootHost): 'singled' | 'clusterd' {
  const units = `${root}/etc/systemd/system`;
  const wanted = namesIn(units).flatMap((name) =>
    name.endsWith('.wants') ? namesIn(`${units}/${name}`) : [],
  );
  return wanted.includes('clusterd.service') ? 'clusterd' : 'singled';
}
