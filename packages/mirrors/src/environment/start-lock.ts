/**
 * Keeps the commands of one machine from starting a mirror twice. A start writes labels and the record of legs
 * before its table holds the disks. A second start would write them under the live mirror.
 */
import { appendFileSync, mkdirSync } from 'node:fs';
import { POLL_MS, waitUntil } from '@dmlog/base';
import { RUNTIME_DIR } from '@dmlog/control/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { MirrorEnvironment } from './environment.js';
import { NO_TABLE_LOCK, openTableLock, type TableLock } from './table-lock.js';

/** A start may wait for its disks, and then for its cluster. */
const LOCK_MS_MAX = 300_000;

type Locker = Pick<MirrorEnvironment, 'startLock' | 'error' | 'signal'>;

/** An flock(2) on a file of this mirror. It is always granted to a user who cannot create that file. */
export function openStartLock(name: string, directory = `${RUNTIME_DIR}/starts`): TableLock {
  const path = `${directory}/${name}`;
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    appendFileSync(path, '');
  } catch {
    return NO_TABLE_LOCK;
  }
  return openTableLock(path);
}

const lockOf = (name: string, { startLock }: Locker): TableLock => startLock?.(name) ?? NO_TABLE_LOCK;

/** Runs `work` once no other command starts the mirror. @throws CommandFailure if that takes too long. */
export async function withStartLock<Result>(
  name: string,
  environment: Locker,
  work: () => Promise<Result>,
): Promise<Result> {
  const lock = lockOf(name, environment);
  let release = lock();
  const isOver = (): boolean => {
    release = lock();
    return release !== null || environment.signal.aborted;
  };
  if (release === null) {
    environment.error(`dmlogctl: another command is starting ${name}: waiting for it\n`);
    await waitUntil(isOver, LOCK_MS_MAX, POLL_MS.command);
  }
  if (release === null)
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `${name} was not started: another command is still starting it, and lslocks names it. Try again when it has ended`,
    );
  return work().finally(release);
}

/** Runs `work`, unless another command is starting the mirror. */
export async function unlessStarting(
  name: string,
  environment: Locker,
  work: () => Promise<void>,
): Promise<void> {
  const release = lockOf(name, environment)();
  if (release !== null) await work().finally(release);
}
