/** The daemon's calls of `dmsetup`. They differ only in which other commands they wait for. */

import { closeSync, openSync } from 'node:fs';
import { constants } from 'node:os';
import { serialQueue } from '@dmlog/base';
import { loadBinding } from '@dmlog/connector';
import type { Dmsetup } from '@dmlog/device-mapper';
import { dmsetupIn, SHELLS, Shell } from '@dmlog/device-mapper/internal';

/** A failover runs a reload and a query at once. */
const SHELLS_IN_ADVANCE = 2;

/** Call it at the start. Later the memory for a fork may be scarce, and `sh` on a disk that waits. */
export const prepareShells = (): void => SHELLS.prepare(SHELLS_IN_ADVANCE);

/** Waits for no other command. */
export const concurrentDmsetup: Dmsetup = dmsetupIn(SHELLS.run, true);

/** Returns a `dmsetup` that runs one command at a time, however many mirrors need it. */
export function serialDmsetup(run: Dmsetup = concurrentDmsetup): Dmsetup {
  const enqueue = serialQueue();
  return (args, input) => enqueue(() => run(args, input));
}

/** Runs commands in turn, and never beside a command that an earlier daemon has left with the same lock. */
export class LockedDmsetup {
  readonly #lockPath: string;
  #shell: Shell | null = null;
  /** The shell and its commands inherit it, so the lock lasts until the last of them has ended. */
  #lock: number | null = null;
  #isClosed = false;

  constructor(lockPath: string) {
    this.#lockPath = lockPath;
    this.#openShell();
  }

  /**
   * False while another shell holds the lock, or a command that has outlived its shell. True if the lock file
   * or the addon cannot be opened.
   */
  isAlone(): boolean {
    if (!this.#isClosed) this.#openShell();
    try {
      return this.#lock === null || loadBinding().lockFile(this.#lock) !== constants.errno.EAGAIN;
    } catch {
      return true;
    }
  }

  readonly run: Dmsetup = serialDmsetup((args, input) => {
    if (this.#isClosed) throw new Error('the daemon no longer serves the mirror');
    if (!this.isAlone()) throw new Error(`dmsetup ${args.join(' ')}: an earlier command has not ended`);
    return dmsetupIn(this.#openShell().run, true)(args, input);
  });

  close(): void {
    this.#isClosed = true;
    this.#closeShell();
  }

  #closeShell(): void {
    this.#shell?.close();
    if (this.#lock !== null) closeSync(this.#lock);
    this.#lock = null;
  }

  #openShell(): Shell {
    if (this.#shell?.isClosed === false) return this.#shell;
    this.#closeShell();
    this.#lock = openLock(this.#lockPath);
    this.#shell = new Shell(this.#lock === null ? [] : [this.#lock]);
    return this.#shell;
  }
}

function openLock(path: string): number | null {
  try {
    return openSync(path, 'a', 0o600);
  } catch {
    return null;
  }
}
