import { NOT_FOUND, ProgramError, type RunProgram, SHELLS, SYSTEM_PATH } from './shell.js';

/** A suspend waits for all I/O of the device. A longer wait is a fault that needs the operator. */
const DMSETUP_MS_MAX = 60_000;
const LISTINGS_MAX = 5;

/**
 * Runs `dmsetup` with these arguments and this standard input, and resolves with its standard output; rejects
 * with its error output.
 */
export type Dmsetup = (args: readonly string[], input?: string) => Promise<string>;

/**
 * The same command, but it ends when the kernel is done. Otherwise dmsetup waits until udev has handled the
 * event, which takes minutes while many disks fail. The device's links may lag behind then.
 */
export function withoutUdevWait([verb = '', ...rest]: readonly string[]): string[] {
  return ['create', 'resume', 'remove'].includes(verb) ? [verb, '--noudevsync', ...rest] : [verb, ...rest];
}

/**
 * Makes a {@link Dmsetup} that runs in these shells.
 *
 * @param isForDaemon for a process that answers the kernel. No command waits for udev. None is killed, as the
 * kernel's mirror does not recover from an interrupted suspend. A table of one line goes into `--table`, because a
 * pipe costs a process.
 */
export function dmsetupIn(run: RunProgram, isForDaemon: boolean): Dmsetup {
  return async (args, input = '') => {
    const [verb] = args;
    const tokens = isForDaemon || verb === 'resume' ? withoutUdevWait(args) : [...args];
    const isInline = isForDaemon && verb === 'load' && /^.+\n$/.test(input);
    if (isInline) tokens.push('--table', input.trim());
    const options = { input: isInline ? '' : input, timeoutMs: DMSETUP_MS_MAX, outlivesTimeout: isForDaemon };
    return run('dmsetup', tokens, options).catch((error: unknown) => {
      throw dmsetupError(args, error);
    });
  };
}

/**
 * Rejects with the `code` `ERR_DMSETUP_FORBIDDEN` if the user lacks the rights, else with `ERR_DMSETUP`. A
 * resume does not wait for udev: it changes no link, and the next reload may be waiting for it.
 */
export const dmsetup: Dmsetup = dmsetupIn(SHELLS.run, false);

function dmsetupError(args: readonly string[], error: unknown): Error {
  const { exitCode, problem: text } =
    error instanceof ProgramError ? error : { exitCode: null, problem: String(error) };
  const problem =
    exitCode === NOT_FOUND
      ? `the program is neither in PATH nor in ${SYSTEM_PATH}: install dmsetup`
      : text.replace(/; Command failed\.$/, '');
  const isForbidden = /failed: (Permission denied|Operation not permitted)/.test(problem);
  const message = `dmsetup ${args.join(' ')}: ${problem}${isForbidden ? '; run this as root' : ''}`;
  return Object.assign(new Error(message), { code: isForbidden ? 'ERR_DMSETUP_FORBIDDEN' : 'ERR_DMSETUP' });
}

/**
 * Whether dmsetup has failed because a device is absent. "No such device or address" alone is not enough:
 * that message may refer to /dev/mapper/control.
 */
export const isDeviceAbsent = (error: unknown): boolean =>
  error instanceof Error &&
  /(table|remove) ioctl on .* failed: No such device or address|Device does not exist/.test(error.message);

/**
 * Runs a query about all devices. dmsetup fails if one of them is removed meanwhile, and is then run again.
 */
export async function queryAllDevices(run: Dmsetup, args: readonly string[]): Promise<string> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await run(args);
    } catch (error) {
      if (attempt === LISTINGS_MAX || !isDeviceAbsent(error)) throw error;
    }
  }
}

/** The live tables of all devices, as `dmsetup table` prints them. */
export const allTables = (run: Dmsetup): Promise<string> => queryAllDevices(run, ['table']);
