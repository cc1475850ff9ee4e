/**
 * Serialises the reloads of tables by the daemon and by dmlogctl. A table that was planned before another
 * reload, and loaded after it, could bring a stale leg back.
 */
import { closeSync, openSync } from 'node:fs';
import { constants } from 'node:os';
import { POLL_MS, pollFor } from '@dmlog/base';
import { loadBinding } from '@dmlog/connector';
import { CommandFailure, ExitCode } from '../common/failure.js';

/** Only a user who may change tables can open this, and so lock it. */
export const TABLE_LOCK_PATH = '/dev/mapper/control';

/** Tries to take the lock, and returns the function that releases it. Null: another process has it. */
export type TableLock = () => (() => void) | null;

/** For a process whose tables no other process changes. */
export const NO_TABLE_LOCK: TableLock = () => () => {};

/**
 * An flock(2) on `path`, which all its takers in this process share. It is always granted where the file or
 * the addon of @dmlog/connector cannot be opened.
 */
export function openTableLock(path: string = TABLE_LOCK_PATH): TableLock {
  let fd: number | null = null;
  let takers = 0;
  const release = (): void => {
    if (--takers > 0 || fd === null) return;
    closeSync(fd);
    fd = null;
  };
  const isTakenElsewhere = (): boolean => {
    try {
      fd = openSync(path, 'r');
      return loadBinding().lockFile(fd) === constants.errno.EAGAIN;
    } catch {
      return false;
    }
  };
  return () => {
    if (++takers > 1 || !isTakenElsewhere()) return release;
    release();
    return null;
  };
}

/** Runs `work` under the lock. After `waitMs` it calls `onLate`, and unless that throws, runs `work` without. */
export async function withTableLock<Result>(
  lock: TableLock,
  { waitMs, onLate }: { readonly waitMs: number; readonly onLate: () => void },
  work: () => Promise<Result>,
): Promise<Result> {
  const release = lock() ?? (await pollFor(() => lock() ?? undefined, waitMs, { pollMs: POLL_MS.lock }));
  if (release === undefined) onLate();
  try {
    return await work();
  } finally {
    release?.();
  }
}

/** A reload waits for the I/O under way, and a dying disk may take half a minute to fail it. */
const LOCK_MS_MAX = 60_000;

/**
 * Runs `work` while the daemon reloads no table. `work` reads the table that it changes. It must be short:
 * a mirror whose leg dies meanwhile waits for it.
 */
export function withLockedTables<Result>(
  { tableLock }: { readonly tableLock?: TableLock },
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
