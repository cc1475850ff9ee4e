import type { Dmsetup } from '@dmlog/device-mapper';
import { openTableLock, TABLE_LOCK_PATH, type TableLock, withTableLock } from '@dmlog/mirrors/internal';
import type { Logger } from '../base/logging.js';

/** Writes wait meanwhile. A command that has the lock for longer is stopped, or waits for these writes. */
const LOCK_MS_MAX = 20_000;

/** All mirrors of this process share it, so none waits for another. */
export const DAEMON_TABLE_LOCK: TableLock = openTableLock();

/** Changes the table of the log `uuid` while dmlogctl changes none. */
export function withDaemonLock<Result>(
  lock: TableLock,
  logger: Logger,
  uuid: string,
  change: () => Promise<Result>,
): Promise<Result> {
  const onLate = (): void =>
    logger.warn(
      { uuid },
      `another process keeps its lock on ${TABLE_LOCK_PATH} (lslocks names it): the table is exchanged all the same`,
    );
  return withTableLock(lock, { waitMs: LOCK_MS_MAX, onLate }, change);
}

/** Whether this daemon or a command is changing some table now. */
export function isTableLockTaken(): boolean {
  const release = openTableLock()();
  release?.();
  return release === null;
}

/** The same commands, with the table lock taken by somebody meanwhile. They do not wait for it. */
export const underTableLock =
  (run: Dmsetup): Dmsetup =>
  (args, input) => {
    const release = args[0] === 'load' || args[0] === 'create' ? DAEMON_TABLE_LOCK() : null;
    return run(args, input).finally(() => release?.());
  };
