import { withTimeout } from '@dmlog/base';
import { type DiskLog, type Effects, ReplyKind } from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import { WriteGate } from '../local-failover/write-gate.js';
import type { LateValues } from '../requests/late-values.js';
import type { LateReply } from '../requests/served.js';

/** The kernel repeats a request after 15 s. A leg that keeps the log's write for this long takes no data either. */
const RETRY_MS_MAX = 10_000;

interface WriteRetryInit {
  readonly disk: Pick<DiskLog, 'regionCount' | 'hasFailedFlush'>;
  /** The log's device has failed before this process began. */
  readonly hasFailed: boolean;
  readonly isWriting: () => boolean;
  /** A failed FLUSH would fail the table's writes. */
  readonly isLone: () => boolean;
  /** Writes what a failed write has left. False: no write is under way afterwards. */
  readonly write: () => boolean;
  readonly reply: LateReply;
  readonly replyCount: LateValues;
  /** See `LateAnswers`. */
  readonly isServed: () => boolean;
  readonly whenServed: (run: () => void) => void;
}

/**
 * Retries a failed write of a labelled log before each batch of the kernel's writes. The kernel writes a region that
 * is out of sync whatever a FLUSH says. If the first leg works again, it must get the log first. Such a mirror is not
 * in sync, so the kernel asks for the sync count before each batch (dm-raid1.c, do_mirror).
 *
 * The first writes of a lone leg's table also wait at a {@link WriteGate} until the log is written.
 */
export class WriteRetry {
  readonly #init: WriteRetryInit;
  readonly #waiting: (() => void)[] = [];
  readonly #gate = new WriteGate();
  /** Null: no write of this process has ended. Its first may repeat a write that failed for the previous daemon. */
  #hasFailed: boolean | null;
  /** The kernel asks before the next write, as no write has passed since its RESUME. */
  #isAsked = false;
  #endByMs: number | null = null;

  constructor(init: WriteRetryInit) {
    this.#init = init;
    this.#hasFailed = init.hasFailed || null;
  }

  /** True: the log works again, or for the first time in this process. */
  written(errno: number): boolean {
    const worked = this.#hasFailed === false;
    this.#hasFailed = errno !== 0;
    for (const resolve of this.#waiting.splice(0)) resolve();
    return !worked && errno === 0;
  }

  /** Writes wait at the gate, or the next one will. A suspend would fail them. */
  get isWaiting(): boolean {
    return this.#isAsked && this.#mayHaveFailed && this.#init.isLone();
  }

  get #mayHaveFailed(): boolean {
    return this.#hasFailed ?? this.#init.isWriting();
  }

  /** The log works again, but the kernel fails writes until the next table. */
  get needsTable(): boolean {
    const { disk, isLone } = this.#init;
    return disk.hasFailedFlush && !this.#hasFailed && isLone();
  }

  /**
   * Call it for each request, also for those that the log will not see. True: a DTR is put off. After a missed
   * POSTSUSPEND a write may be changing the epoch, and neither the next table nor a hand-over would wait for it.
   */
  takes({ type, seq }: FrameView, port: number, effects: Effects): boolean {
    if (type === RequestType.GET_RESYNC_WORK) this.#gate.holds(type, effects);
    if (type !== RequestType.DTR || !this.#init.isWriting()) return false;
    this.#endByMs ??= performance.now() + RETRY_MS_MAX;
    const leftMs = this.#endByMs - performance.now();
    if (leftMs <= 0) return false;
    const { reply, whenServed } = this.#init;
    effects.later();
    void this.#writeEnd(leftMs).then(() => whenServed(() => reply(seq, port, Errno.EAGAIN)));
    return true;
  }

  /** The log has served a request. Its answer may be changed, or put off. */
  served(view: FrameView, port: number, effects: Effects): void {
    const { type } = view;
    if (type === RequestType.RESUME || type === RequestType.IS_REMOTE_RECOVERING)
      this.#isAsked = type === RequestType.RESUME;
    if (!this.#mayHaveFailed) return;
    if (type === RequestType.GET_SYNC_COUNT && this.#hasFailed) this.#delayCount(view.seq, port, effects);
    else if (effects.reply === ReplyKind.PAIR && this.#init.isLone()) {
      const holds = this.#gate.holds(type, effects);
      if (type === RequestType.IS_REMOTE_RECOVERING) this.#isAsked = holds;
    }
  }

  #writeEnd(msMax: number): Promise<unknown> {
    return withTimeout(new Promise<void>((resolve) => this.#waiting.push(resolve)), msMax);
  }

  #delayCount(seq: number, port: number, effects: Effects): void {
    const { disk, write, reply, replyCount, isServed, whenServed } = this.#init;
    const count = effects.first;
    if (effects.reply !== ReplyKind.VALUE || count >= disk.regionCount || !write()) return;
    effects.later();
    void this.#writeEnd(RETRY_MS_MAX).then(() =>
      isServed() ? replyCount(seq, port, count) : whenServed(() => reply(seq, port, Errno.EAGAIN)),
    );
  }
}
