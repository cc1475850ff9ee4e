import {
  NO_TABLE_LOCK,
  openTableLock,
  TABLE_LOCK_PATH,
  type TableLock,
  withTableLock,
} from '@dmlog/mirrors/internal';
import type { Logger } from '../base/logging.js';

/**
 * The longest wait for the lock. Writes wait meanwhile. A command that holds the lock for longer is stopped,
 * or waits for these writes.
 */
const LOCK_MS_MAX = 20_000;

/** A command's reload may wait for a dying disk, and for its other paths. */
const COMMAND_MS_MAX = 300_000;

/** All mirrors of this process share it, so none waits for another. */
export const DAEMON_TABLE_LOCK: TableLock = openTableLock();

/** Changes the table of the log `uuid` while dmlogctl changes none. `isLate`: the lock was not free in time. */
export function withDaemonLock<Result>(
  lock: TableLock,
  logger: Logger,
  uuid: string,
  change: (isLate: boolean) => Promise<Result>,
): Promise<Result> {
  let isLate = false;
  const onLate = (): void => {
    isLate = true;
    logger.warn(
      { uuid },
      `another process keeps its lock on ${TABLE_LOCK_PATH} (lslocks names it): the table is reloaded all the same, unless that process is resuming it`,
    );
  };
  return withTableLock(lock, { waitMs: LOCK_MS_MAX, onLate }, () => change(isLate));
}

/** Resolves when dmlogctl changes no table, or has been stopped in the middle of that. */
export const commandEnded = (lock: TableLock = NO_TABLE_LOCK): Promise<void> =>
  withTableLock(lock, { waitMs: COMMAND_MS_MAX, onLate: () => {} }, async () => {});
