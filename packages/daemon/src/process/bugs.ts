import { ExitCode } from '../base/exit-codes.js';
import type { Logger } from '../base/logging.js';
import type { RunningDaemon } from '../upgrade/running-daemon.js';

/** How long an orderly end may take after an uncaught exception. */
const END_MS_MAX = 1000;

/** The needed part of `process`; tests pass an emitter. Unhandled rejections arrive as exceptions, too. */
export interface BugSource {
  on(event: 'uncaughtException', listener: (error: unknown) => void): unknown;
  off(event: 'uncaughtException', listener: (error: unknown) => void): unknown;
}

export interface BugWatch {
  /** From now on a bug stops `daemon`, which logs the mirrors that then wait. */
  arm(daemon: RunningDaemon): void;
  /** Returns `exitCode`, or the exit code for a bug if one has ended the daemon. */
  exitCode(exitCode: number): number;
  dispose(): void;
}

/**
 * Ends the daemon after an uncaught exception, with a distinct exit code and a last log line. The daemon
 * stops answering, because its answers may be wrong. The next daemon can check the runtime state. Node alone
 * would print a stack and exit with 1, and the operator would not learn which mirrors wait.
 */
export function watchForBugs(
  source: BugSource | null,
  logger: Logger,
  endNow: (exitCode: number) => void,
): BugWatch {
  let daemon: RunningDaemon | null = null;
  let seen = false;
  const onBug = (error: unknown): void => {
    logger.fatal({ err: error }, 'a bug of this daemon: it ends; please report this line');
    if (seen) return;
    seen = true;
    if (daemon === null) {
      endNow(ExitCode.INTERNAL);
      return;
    }
    setTimeout(() => endNow(ExitCode.INTERNAL), END_MS_MAX).unref();
    daemon.stop('a bug').catch(() => endNow(ExitCode.INTERNAL));
  };
  source?.on('uncaughtException', onBug);
  return {
    arm: (running) => {
      daemon = running;
    },
    exitCode: (exitCode) => (seen ? ExitCode.INTERNAL : exitCode),
    dispose: () => {
      source?.off('uncaughtException', onBug);
    },
  };
}
