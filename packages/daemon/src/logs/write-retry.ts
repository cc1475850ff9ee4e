import { withTimeout } from '@dmlog/base';
import { type Effects, ReplyKind } from '@dmlog/log';
import { Errno } from '@dmlog/protocol';
import type { LateValues } from '../requests/late-values.js';
import type { LateReply } from '../requests/served.js';

/** The kernel repeats a request after 15 s. A leg that keeps the log's write for this long takes no data either. */
const RETRY_MS_MAX = 10_000;

interface WriteRetryInit {
  readonly regionCount: number;
  /** The log's device has failed before this process began. */
  readonly hasFailed: boolean;
  /** Writes what a failed write has left. False: no write is under way afterwards. */
  readonly write: () => boolean;
  readonly reply: LateReply;
  readonly replyCount: LateValues;
  /** See `LateAnswers`. */
  readonly isServed: () => boolean;
  readonly whenServed: (run: () => void) => void;
}

/**
 * Retries a failed write of a labelled log before each batch of the kernel's writes. The kernel writes a lone leg,
 * or a region that is out of sync, whatever a FLUSH says. If that leg works again, it must get the log first.
 *
 * Such a mirror is not in sync, so the kernel asks for the sync count before each batch (dm-raid1.c, do_mirror).
 */
export class WriteRetry {
  readonly #init: WriteRetryInit;
  readonly #waiting: (() => void)[] = [];
  #hasFailed: boolean;

  constructor(init: WriteRetryInit) {
    this.#init = init;
    this.#hasFailed = init.hasFailed;
  }

  written(errno: number): void {
    this.#hasFailed = errno !== 0;
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /** Call it with the answer to GET_SYNC_COUNT, which it may put off. */
  delayCount(seq: number, port: number, effects: Effects): void {
    const { regionCount, write, reply, replyCount, isServed, whenServed } = this.#init;
    const count = effects.first;
    if (!this.#hasFailed || effects.reply !== ReplyKind.VALUE || count >= regionCount || !write()) return;
    effects.later();
    void withTimeout(new Promise<void>((resolve) => this.#waiting.push(resolve)), RETRY_MS_MAX).then(() =>
      isServed() ? replyCount(seq, port, count) : whenServed(() => reply(seq, port, Errno.EAGAIN)),
    );
  }
}
