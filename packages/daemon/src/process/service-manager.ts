import { constants } from 'node:os';
import { sleep } from '@dmlog/base';
import { loadBinding, type ProcessBinding } from '@dmlog/connector';
import type { Logger } from '../base/logging.js';

/** The name of the connector socket in the service manager's descriptor store. */
export const STORED_NAME = 'connector';
/** The first descriptor that a service manager passes: SD_LISTEN_FDS_START, sd_listen_fds(3). */
const LISTEN_FDS_START = 3;
/** Attempts to send to a full queue. The manager reads it in between. */
const NOTIFY_TRIES_MAX = 50;
const NOTIFY_AGAIN_MS = 20;

/**
 * Notifies the service manager that started the daemon: sd_notify(3). Does nothing without NOTIFY_SOCKET. The
 * daemon serves even if the manager does not listen.
 */
export class ServiceManager {
  /** The connector socket that the previous daemon stored with the manager, or null. */
  readonly storedDescriptor: number | null;
  readonly #address: string | null;
  readonly #watchdogMs: number | null;
  readonly #notify: ProcessBinding['notify'] | null;
  readonly #logger: Logger;
  #watchdog: NodeJS.Timeout | null = null;

  /**
   * `notify` is null if the addon does not load. Removes the manager's variables from `environment`, so that
   * child processes do not inherit them.
   */
  constructor(
    notify: ProcessBinding['notify'] | null,
    logger: Logger,
    environment: NodeJS.ProcessEnv = process.env,
    pid: number = process.pid,
  ) {
    const { NOTIFY_SOCKET, WATCHDOG_USEC, WATCHDOG_PID } = environment;
    this.#notify = notify;
    this.#logger = logger;
    this.#address = NOTIFY_SOCKET === undefined || NOTIFY_SOCKET === '' ? null : NOTIFY_SOCKET;
    const watchdogMs = Number(WATCHDOG_USEC) / 1000;
    const ours = WATCHDOG_PID === undefined || WATCHDOG_PID === String(pid);
    this.#watchdogMs = ours && watchdogMs > 0 ? watchdogMs : null;
    this.storedDescriptor = storedDescriptor(environment, pid);
    if (this.#address !== null && notify === null) {
      logger.error(
        'the service manager cannot be notified, as the addon of @dmlog/connector does not load: it will take this daemon for one that does not start; build the addon, or set Type=exec',
      );
    }
  }

  /** Whether a service manager has started this process. */
  get isThere(): boolean {
    return this.#address !== null;
  }

  /**
   * Reports that the daemon answers requests. Also stores the socket with the manager, which ignores a
   * duplicate, and starts to feed the watchdog.
   */
  async ready(descriptor: number | null): Promise<void> {
    if (descriptor !== null) {
      // Without FDPOLL=0 it would drop a socket whose buffer overflowed once: to epoll that is an error.
      await this.#send(`FDSTORE=1\nFDNAME=${STORED_NAME}\nFDPOLL=0`, descriptor);
    }
    // The watchdog's timer runs on when the main process changes. It may be about to expire.
    await this.#send(`READY=1\nMAINPID=${process.pid}\nWATCHDOG=1\nSTATUS=answering the kernel`);
    if (this.#watchdogMs === null || this.#watchdog !== null) return;
    // Fed from the event loop, which is what must not hang. sd_watchdog_enabled(3) recommends half the time.
    this.#watchdog = setInterval(() => void this.#send('WATCHDOG=1'), this.#watchdogMs / 2);
    this.#watchdog.unref();
  }

  /** The stored socket is of no use any more. */
  forgetDescriptor(): Promise<void> {
    return this.#send(`FDSTOREREMOVE=1\nFDNAME=${STORED_NAME}`);
  }

  /** Makes `pid` the service's main process. The manager then ignores the exit of the old daemon. */
  handedTo(pid: number): Promise<void> {
    this.#stopWatchdog();
    return this.#send(`MAINPID=${pid}`);
  }

  /** Reports why the start is delayed. */
  waiting(status: string): Promise<void> {
    return this.#send(`STATUS=${status}`);
  }

  stopping(status: string): Promise<void> {
    this.#stopWatchdog();
    return this.#send(`STOPPING=1\nSTATUS=${status}`);
  }

  #stopWatchdog(): void {
    if (this.#watchdog !== null) clearInterval(this.#watchdog);
    this.#watchdog = null;
  }

  async #send(text: string, descriptor = -1): Promise<void> {
    if (this.#address === null || this.#notify === null) return;
    let errno = 0;
    for (let attempt = 0; attempt < NOTIFY_TRIES_MAX; attempt++) {
      errno = this.#notify(this.#address, text, descriptor);
      if (errno !== constants.errno.EAGAIN) break;
      await sleep(NOTIFY_AGAIN_MS);
    }
    if (errno !== 0) this.#logger.warn({ errno, text }, 'the service manager does not listen');
  }
}

export function openServiceManager(logger: Logger): ServiceManager {
  let notify: ProcessBinding['notify'] | null = null;
  try {
    notify = loadBinding().notify;
  } catch {
    // The constructor logs this if there is a service manager.
  }
  return new ServiceManager(notify, logger);
}

/** sd_listen_fds_with_names(3), for the one name that the daemon uses. */
function storedDescriptor(environment: NodeJS.ProcessEnv, pid: number): number | null {
  const { LISTEN_PID, LISTEN_FDS, LISTEN_FDNAMES } = environment;
  for (const name of ['LISTEN_PID', 'LISTEN_FDS', 'LISTEN_FDNAMES']) delete environment[name];
  if (LISTEN_PID !== String(pid) || LISTEN_FDNAMES === undefined) return null;
  const index = LISTEN_FDNAMES.split(':').indexOf(STORED_NAME);
  return index < 0 || index >= Number(LISTEN_FDS) ? null : LISTEN_FDS_START + index;
}
