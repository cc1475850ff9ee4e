/** Says why dmsetup could not make or remove a device. */

import type { Connection } from '@dmlog/control';
import { CommandFailure } from '../common/failure.js';
import { refusalOf } from '../environment/daemon-requests.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { dmsetupExitCode } from '../tables/live-table.js';

/** The logs that a command makes, and the daemon that may refuse them. */
export interface NewLogs {
  readonly connection: () => Connection;
  readonly uuids: readonly string[];
}

/** Runs dmsetup. If it fails, the message includes the daemon's reason. */
export async function change(
  { dmsetup }: MirrorEnvironment,
  args: readonly string[],
  logs?: NewLogs,
): Promise<void> {
  const sinceMs = Date.now();
  try {
    await dmsetup(args);
  } catch (cause) {
    throw await withReason(cause as Error, sinceMs, logs);
  }
}

/** Adds the reason to a failure of dmsetup, if the reason can be found. */
export async function withReason(cause: Error, sinceMs: number, logs?: NewLogs): Promise<CommandFailure> {
  return new CommandFailure(dmsetupExitCode(cause), await explanation(cause.message, sinceMs, logs), {
    cause,
  });
}

async function explanation(message: string, sinceMs: number, logs?: NewLogs): Promise<string> {
  if (/resource busy/i.test(message)) {
    return /create ioctl/.test(message)
      ? `${message}; a device with this name already exists (dmsetup ls)`
      : `${message}; it is in use: unmount it, or stop what has it open (lsof)`;
  }
  const reason = logs === undefined ? null : await refusalOf(logs.connection(), logs.uuids, sinceMs);
  if (reason === null) return `${message}; the kernel's log (dmesg) and the daemon's say why`;
  return `${reason}. dmsetup said: ${message} (see dmesg for the kernel's message)`;
}
