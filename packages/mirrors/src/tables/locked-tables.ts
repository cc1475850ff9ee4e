import { CommandFailure, ExitCode } from '../common/failure.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { TABLE_LOCK_PATH, withTableLock } from '../environment/table-lock.js';

/** An exchange waits for the I/O under way, and a dying disk may take half a minute to fail it. */
const LOCK_MS_MAX = 60_000;

/**
 * Runs `work` while the daemon exchanges no table. `work` reads the table that it changes. It must be short:
 * a mirror whose leg dies meanwhile waits for it.
 */
export function withLockedTables<Result>(
  { tableLock }: MirrorEnvironment,
  work: () => Promise<Result>,
): Promise<Result> {
  return tableLock === undefined ? work() : withTableLock(tableLock, { waitMs: LOCK_MS_MAX, onLate }, work);
}

function onLate(): never {
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `another process has been changing tables for ${LOCK_MS_MAX / 1000} s: lslocks names it, by its lock on ${TABLE_LOCK_PATH}. Try again when it has ended`,
  );
}
