import { errorText } from '@dmlog/base';
import type { CoreLog, Effects } from '@dmlog/log';
import { Errno, type FrameView } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import type { LateReply } from '../requests/served.js';

export interface LastCopyInit {
  readonly uuid: string;
  readonly log: CoreLog;
  /** False if the table is known to have `handle_errors`. */
  readonly mayHideFailures: () => boolean;
  /** Whether the table lacks `handle_errors`, and its letters show a failed leg. */
  readonly hidesFailedLeg: (uuid: string) => Promise<boolean>;
  readonly onFailed: () => void;
  /** Runs `run` now, or after a hand-over that fails. */
  readonly whenServed: (run: () => void) => void;
  readonly reply: LateReply;
  readonly logger: Logger;
}

/**
 * Holds the kernel's last copy of a resync until the legs are checked (rule: check health before resync ends).
 */
export class LastCopy {
  readonly #init: LastCopyInit;
  /** The letters are good, and the kernel is about to repeat its request. */
  #hasPassed = false;

  constructor(init: LastCopyInit) {
    this.#init = init;
  }

  /** Call it for SET_REGION_SYNC. True: the log must not see the request, and `effects` has the answer. */
  defers(view: FrameView, port: number, effects: Effects): boolean {
    const { log, mayHideFailures } = this.#init;
    const hasPassed = this.#hasPassed;
    this.#hasPassed = false;
    const isLast = log.inSyncCount === log.regionCount - 1 && view.inSync() && !log.isInSync(view.region(0));
    if (hasPassed || !isLast || log.state !== 'live' || !mayHideFailures()) return false;
    effects.later();
    void this.#check(view.seq, port);
    return true;
  }

  async #check(seq: number, port: number): Promise<void> {
    const { uuid, log, hidesFailedLeg, onFailed, whenServed, reply, logger } = this.#init;
    const why = await hidesFailedLeg(uuid).then(
      (hasFailed) => (hasFailed ? 'a leg has failed during the resync' : null),
      (error: unknown) => `its legs cannot be checked (${errorText(error)})`,
    );
    whenServed(() => {
      this.#hasPassed = why === null;
      if (why === null) return reply(seq, port, Errno.EAGAIN);
      logger.error(
        { uuid },
        `A MIRROR STAYS OUT OF SYNC: ${why}. Repair that, then: dmlogctl recover ${uuid}`,
      );
      log.copyFailed();
      onFailed();
      reply(seq, port, 0);
    });
  }
}
