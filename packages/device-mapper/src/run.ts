import { execFile } from 'node:child_process';

/** A suspend waits for all I/O of the device. A longer wait is a fault that needs the operator. */
const DMSETUP_MS_MAX = 60_000;
const LISTINGS_MAX = 5;
/** Searched after PATH, which lacks them under cron. */
const SYSTEM_PATH = '/usr/local/sbin:/usr/sbin:/sbin';

/**
 * Runs `dmsetup` with these arguments and this standard input, and resolves with its standard output; rejects
 * with its error output.
 */
export type Dmsetup = (args: readonly string[], input?: string) => Promise<string>;

/** The environment for a system program: it is found in sbin, and its messages are not translated. */
export function systemProgramEnvironment(): Record<string, string | undefined> {
  const path = process.env['PATH'];
  return { ...process.env, PATH: path ? `${path}:${SYSTEM_PATH}` : SYSTEM_PATH, LC_ALL: 'C' };
}

/**
 * The same command, but it ends when the kernel is done. Otherwise dmsetup waits until udev has handled the
 * event, which takes minutes while many disks fail. The device's links may lag behind then.
 */
export function withoutUdevWait([verb = '', ...rest]: readonly string[]): string[] {
  return ['create', 'resume', 'remove'].includes(verb) ? [verb, '--noudevsync', ...rest] : [verb, ...rest];
}

/**
 * Rejects with the `code` `ERR_DMSETUP_FORBIDDEN` if the user lacks the rights, else with `ERR_DMSETUP`. A
 * resume does not wait for udev: it changes no link, and the next reload may be waiting for it.
 */
export const dmsetup: Dmsetup = (args, input = '') =>
  new Promise((resolve, reject) => {
    const options = {
      timeout: DMSETUP_MS_MAX,
      killSignal: 'SIGKILL',
      env: systemProgramEnvironment(),
    } as const;
    const tokens = args[0] === 'resume' ? withoutUdevWait(args) : [...args];
    const child = execFile('dmsetup', tokens, options, (error, stdout, stderr) => {
      if (error === null) return resolve(stdout);
      const problem = stderrText(stderr) || failureText(error);
      const isForbidden = /failed: (Permission denied|Operation not permitted)/.test(problem);
      const message = `dmsetup ${args.join(' ')}: ${problem}${isForbidden ? '; run this as root' : ''}`;
      reject(
        Object.assign(new Error(message), { code: isForbidden ? 'ERR_DMSETUP_FORBIDDEN' : 'ERR_DMSETUP' }),
      );
    });
    // dmsetup may exit without reading its input. Its exit status shows whether it failed.
    child.stdin?.on('error', () => {});
    child.stdin?.end(input);
  });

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

/** What went wrong, in one line: dmsetup's trailing "Command failed." is left out. */
function stderrText(stderr: string): string {
  const lines = stderr.split('\n').map((line) => line.trim());
  return lines.filter((line) => line !== '' && line !== 'Command failed.').join('; ');
}

function failureText({
  code,
  killed,
  message,
}: {
  code?: unknown;
  killed?: unknown;
  message: string;
}): string {
  if (code === 'ENOENT') return `the program is neither in PATH nor in ${SYSTEM_PATH}: install dmsetup`;
  return killed === true ? `no answer within ${DMSETUP_MS_MAX / 1000} s` : message.trim();
}
