import { retry } from '@dmlog/base';
import type { Logger } from '../base/logging.js';

type Done = (error: Error | null) => void;

/** Which failures are retried, and what the operator is told. */
export interface DeviceWait {
  /** The message about a failure that is retried, or else null. */
  readonly reasonFor: (error: Error) => string | null | Promise<string | null>;
  readonly ended: string;
}

/** For a bare mirror that cannot do without its log device, `major:minor`. */
export const waitForLogDevice = (device: string | null): DeviceWait => ({
  reasonFor: () =>
    `LOG DEVICE ${device} HAS FAILED, and its mirror needs it: I/O waits until the device works again`,
  ended: 'the log device works again',
});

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
  readonly #init: LogDeviceRetryInit;
  #reason: string | null = null;

  constructor(init: LogDeviceRetryInit) {
    this.#init = init;
  }

  /** The last attempt has failed, and the kernel waits. */
  get isFailing(): boolean {
    return this.#reason !== null;
  }

  /** `done` gets an error only if it is not retried, or if the log was closed. */
  run(wait: DeviceWait, attempt: (done: Done) => void, done: Done): void {
    let error: Error | null = new Error('the log is closed');
    const ends = async (): Promise<boolean> => {
      error = await new Promise(attempt);
      await this.#record(wait, error);
      return !this.isFailing;
    };
    void retry(ends, this.#init.isOpen).then(() => done(error));
  }

  async #record({ reasonFor, ended }: DeviceWait, error: Error | null): Promise<void> {
    const { uuid, device, logger } = this.#init;
    const before = this.#reason;
    this.#reason = error && (await reasonFor(error));
    if (this.#reason !== null && this.#reason !== before)
      logger.error({ uuid, device, err: error }, this.#reason);
    else if (error === null && before !== null) logger.warn({ uuid, device }, ended);
  }
}
