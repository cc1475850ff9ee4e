import { retry } from '@dmlog/base';
import type { Logger } from '../base/logging.js';

type Done = (error: Error | null) => void;

interface LogDeviceRetryInit {
  readonly uuid: string;
  /** `major:minor` of the log device. */
  readonly device: string | null;
  /** False ends the retries. */
  readonly isOpen: () => boolean;
  readonly logger: Logger;
}

/**
 * Retries the I/O of a log that cannot do without its device (rule: an outdated log is never trusted). A
 * failed FLUSH would not do: the kernel still writes a lone leg, or a region that is out of sync.
 */
export class LogDeviceRetry {
  /** The last attempt has failed, and the kernel waits. */
  isFailing = false;
  readonly #init: LogDeviceRetryInit;

  constructor(init: LogDeviceRetryInit) {
    this.#init = init;
  }

  /** `done` gets an error only if the log was closed. */
  run(attempt: (done: Done) => void, done: Done): void {
    let error: Error | null = new Error('the log is closed');
    const succeeds = async (): Promise<boolean> => {
      error = await new Promise(attempt);
      this.#record(error);
      return error === null;
    };
    void retry(succeeds, this.#init.isOpen).then(() => done(error));
  }

  #record(error: Error | null): void {
    const { uuid, device, logger } = this.#init;
    if (error !== null && !this.isFailing)
      logger.error(
        { uuid, device, err: error },
        `LOG DEVICE ${device} HAS FAILED, and its mirror needs it: I/O waits until the device works again`,
      );
    else if (error === null && this.isFailing) logger.warn({ uuid, device }, 'the log device works again');
    this.isFailing = error !== null;
  }
}
