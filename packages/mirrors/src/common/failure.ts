/** Exit codes, after sysexits.h where it has one. Stable. */
export const ExitCode = {
  OK: 0,
  /**
   * A check found a problem: `verify`, `repair` without `--write`, `inspect --difference`, `scrub`, `doctor`,
   * `replay`.
   */
  FOUND: 1,
  USAGE: 64,
  /** The file or device is not a log image, a trace or a declaration. EX_DATAERR. */
  DATA: 65,
  /** There is no such file, device, log or mirror. EX_NOINPUT. */
  NO_INPUT: 66,
  /** No daemon answers. EX_UNAVAILABLE. */
  UNAVAILABLE: 69,
  INTERNAL: 70,
  /** dmsetup, a file or a device failed. EX_OSERR. */
  SYSTEM: 71,
  /** It was not done in time, and may be tried again. EX_TEMPFAIL. */
  NOT_DONE: 75,
  NO_RIGHTS: 77,
} as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/** A failure that says what to do, with its exit code. */
export class CommandFailure extends Error {
  override readonly name = 'CommandFailure';
  readonly exitCode: ExitCode;

  constructor(exitCode: ExitCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.exitCode = exitCode;
  }
}

const BY_ERROR_CODE: Readonly<Record<string, ExitCode>> = {
  ERR_CONTROL_UNKNOWN_LOG: ExitCode.NO_INPUT,
  ERR_CONTROL_BAD_REQUEST: ExitCode.USAGE,
  ERR_CONTROL_UNKNOWN_METHOD: ExitCode.UNAVAILABLE,
  ERR_CONTROL_TOO_MANY_CLIENTS: ExitCode.NOT_DONE,
  ERR_CONTROL_NOT_DONE: ExitCode.NOT_DONE,
  ERR_CONTROL_NOT_RUNNING: ExitCode.UNAVAILABLE,
  ERR_CONTROL_TIMEOUT: ExitCode.UNAVAILABLE,
  ERR_CONTROL_PROTOCOL: ExitCode.UNAVAILABLE,
  ERR_CONTROL_FORBIDDEN: ExitCode.NO_RIGHTS,
  ERR_FILE_LIMIT: ExitCode.DATA,
  ERR_LOG_DEVICE_MISSING: ExitCode.NO_INPUT,
  ERR_DMSETUP: ExitCode.SYSTEM,
  ERR_DMSETUP_FORBIDDEN: ExitCode.NO_RIGHTS,
  ERR_TABLE: ExitCode.SYSTEM,
  ERR_TRACE: ExitCode.DATA,
  ERR_IMAGE: ExitCode.DATA,
  ERR_DECLARATION: ExitCode.DATA,
  ENOENT: ExitCode.NO_INPUT,
  EACCES: ExitCode.NO_RIGHTS,
  EPERM: ExitCode.NO_RIGHTS,
};

/** The exit code for what ended a command. */
export function exitCodeFor(error: unknown): number {
  // By name: each file of the program has its own copy of the class.
  if (error instanceof Error && error.name === 'CommandFailure') return (error as CommandFailure).exitCode;
  const code = (error as { code?: unknown } | null)?.code;
  if (typeof code === 'string') {
    const own = Object.hasOwn(BY_ERROR_CODE, code) ? BY_ERROR_CODE[code] : undefined;
    if (own !== undefined) return own;
    if (/^E[A-Z0-9]+$/.test(code) || code.startsWith('ERR_LOG_DEVICE')) return ExitCode.SYSTEM;
  }
  return ExitCode.INTERNAL;
}

/** A request that is turned down before its first change. */
export const refusal = (message: string, exitCode: ExitCode = ExitCode.USAGE): CommandFailure =>
  new CommandFailure(exitCode, `${message}; nothing was changed`);

/** The same for a request to make a mirror. */
export const creationRefusal = (message: string): CommandFailure =>
  new CommandFailure(ExitCode.USAGE, `${message}; nothing was made`);
