import { POLL_MS, retryOn, systemCode } from '@dmlog/base';
import type { ControlServer } from '../admin/control-server.js';
import { poolIsBusy } from '../base/end-process.js';
import { acquireInstanceLock, type InstanceLock, type InstanceLockOptions } from './instance-lock.js';

/** How long a daemon that dies during a hand-over may still hold the lock. */
const DYING_MS_MAX = 5000;

/** What only one daemon of a host may own at a time: the lock, and the path of the control socket. */
export class InstanceClaim {
  readonly #options: InstanceLockOptions;
  readonly #control: ControlServer;
  #lock: InstanceLock | null = null;

  constructor(lock: InstanceLockOptions, control: ControlServer) {
    this.#options = lock;
    this.#control = control;
  }

  /** @throws LifecycleError `ERR_ALREADY_RUNNING`. */
  async take(): Promise<void> {
    this.#lock = await acquireInstanceLock(this.#options);
  }

  /** Like {@link take}, but waits for a holder that has announced its end, or has died. */
  takeFromDying(): Promise<void> {
    const isHeld = (error: unknown): boolean => systemCode(error) === 'ERR_ALREADY_RUNNING';
    return retryOn(isHeld, () => this.take(), DYING_MS_MAX, { pollMs: POLL_MS.io });
  }

  /** Whether the control socket could be made. @throws ControlError. */
  checkControl(): Promise<void> {
    return this.#control.check();
  }

  /** Like {@link checkControl}, while the old daemon still serves, and may listen at that path. */
  checkControlPath(): void {
    this.#control.checkPath();
  }

  /**
   * Called as the process ends. If device I/O is still pending, the lock stays until the last thread has
   * ended. Otherwise a late write of this daemon could overwrite a write of the next daemon.
   */
  async leave(): Promise<void> {
    if (poolIsBusy()) await this.#control.close();
    else await this.release();
  }

  /** Frees the socket and the lock for the successor. Safe to call twice. */
  async release(): Promise<void> {
    await this.#control.close();
    const lock = this.#lock;
    this.#lock = null;
    await lock?.release();
  }
}
