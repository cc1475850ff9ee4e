/**
 * Keeps the exchanges of tables by the daemon and by dmlogctl apart. A table that was planned before another
 * exchange, and loaded after it, could bring a stale leg back.
 */
import { closeSync, openSync } from 'node:fs';
import { constants } from 'node:os';
import { sleep } from '@dmlog/base';
import { loadBinding } from '@dmlog/connector';

/** Only a user who may change tables can open this, and so lock it. */
export const TABLE_LOCK_PATH = '/dev/mapper/control';
const POLL_MS = 10;

/** Tries to take the lock, and returns the function that releases it. Null: another process has it. */
export type TableLock = () => (() => void) | null;

/** For a process that is alone with its tables. */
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
  const until = performance.now() + waitMs;
  let release = lock();
  while (release === null && performance.now() < until) {
    await sleep(POLL_MS);
    release = lock();
  }
  if (release === null) onLate();
  try {
    return await work();
  } finally {
    release?.();
  }
}
