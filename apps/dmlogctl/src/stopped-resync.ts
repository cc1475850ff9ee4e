import { deviceTroubles, type LogStatus } from '@dmlog/daemon';
import { CommandFailure, ExitCode } from './exit-codes.js';

/**
 * For commands that wait for a resync. The kernel's letters do not show a copy that has failed in the daemon.
 *
 * @throws CommandFailure if the resync of one of these logs has stopped.
 */
export function requireResyncs(logs: readonly LogStatus[]): void {
  const stopped = logs.flatMap((log) => deviceTroubles(log)).filter(({ code }) => code === 'copy-failed');
  if (stopped.length > 0)
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      stopped.map(({ what, advice }) => `${what}; ${advice}`).join('\n'),
    );
}
