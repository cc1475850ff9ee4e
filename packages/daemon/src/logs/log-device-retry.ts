import { retry } from '@dmlog/base';
import type { Logger } from '../base/logging.js';

type Done = (error: Error | null) => void;

/** Which failures are retried, and what the operator is told. */
export interface DeviceWait {
  readonly isRetried: (error: Error) => boolean;
  readonly began: string;
  readonly ended: string;
}

/** For a bare mirror that cannot do without its log device, `major:minor`. */
export const waitForLogDevice = (device: string | null): DeviceWait => ({
  isRetried: () => true,
  began: `LOG DEVICE ${device} HAS FAILED, and its mirror needs it: I/O waits until the device works again`,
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
  /** The last attempt has failed, and the kernel waits. */
  isFailing = false;
  readonly #init: LogDeviceRetryInit;

  constructor(init: LogDeviceRetryInit) {
    this.#init = init;
  }

  /** `done` gets an error only if it is not retried, or if the log was closed. */
  run(wait: DeviceWait, attempt: (done: Done) => void, done: Done): void {
    let error: Error | null = new Error('the log is closed');
    const ends = async (): Promise<boolean> => {
      error = await new Promise(attempt);
      this.#record(wait, error);
      return !this.isFailing;
    };
    void retry(ends, this.#init.isOpen).then(() => done(error));
  }

  #record({ isRetried, began, ended }: DeviceWait, error: Error | null): void {
    const { uuid, device, logger } = this.#init;
    const wasFailing = this.isFailing;
    this.isFailing = error !== null && isRetried(error);
    if (this.isFailing && !wasFailing) logger.error({ uuid, device, err: error }, began);
    else if (error === null && wasFailing) logger.warn({ uuid, device }, ended);
  }
}
