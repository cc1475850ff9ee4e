import { POLL_MS, sleep } from '@dmlog/base';
import type { Effects } from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { LateAnswers } from '../requests/served.js';
import { UncopiedWrites, type WriteQuery } from './uncopied-writes.js';

/** Reads mostly become direct just after a resume. A write that is requeued instead loses up to 450 ms. */
const FIRST_WAIT_POLLS = 10;

interface RebuildGateInit extends Pick<LateAnswers, 'reply' | 'whenServed'> {
  /** The table has a stale leg, and reads may still enter it. */
  readonly isShut: () => boolean;
  /** Whether a read is in the mirror. Never rejects. */
  readonly hasReads: () => Promise<boolean>;
  /** See {@link RebuildGate.needsTable}. */
  readonly onTableNeeded: () => void;
}

/**
 * Keeps the first writes of a local rebuild waiting until reads are direct (rule: no read beside an uncopied write).
 * It cannot wait for the target to fail: once a write has passed, the kernel no longer asks about writes.
 */
export class RebuildGate {
  readonly #init: RebuildGateInit;
  readonly #writes: UncopiedWrites;
  /** The PRESUSPEND may have gone to another daemon. Until it, the kernel asks for work before each round of writes. */
  #mayBeSuspending = true;
  #hasWaited = false;
  #hasRequeued = false;

  constructor(init: RebuildGateInit) {
    this.#init = init;
    this.#writes = new UncopiedWrites({ hasReads: init.hasReads, repeat: (query) => this.#repeat(query) });
  }

  /** Direct reads may be waiting for these writes, as when hot extents cool. Only a suspend lets them pass. */
  get needsTable(): boolean {
    return this.#hasRequeued && this.#init.isShut();
  }

  /** True: the request is answered by `effects`, and the log must not see it. */
  takes({ type, seq }: FrameView, port: number, effects: Effects): boolean {
    if (type === RequestType.GET_RESYNC_WORK || type === RequestType.PRESUSPEND)
      this.#mayBeSuspending = type === RequestType.PRESUSPEND;
    if (type !== RequestType.IN_SYNC && type !== RequestType.IS_REMOTE_RECOVERING) return false;
    this.#writes.observe(this.#mayBeSuspending, performance.now());
    if (type === RequestType.IN_SYNC) return false;
    const step = this.#init.isShut() ? this.#decide({ seq, port }) : 'pass';
    this.#hasRequeued = step === 'requeue';
    if (step === 'later') effects.later();
    if (step === 'requeue') {
      effects.pair(1, 0);
      this.#init.onTableNeeded();
    }
    return step !== 'pass';
  }

  #decide(query: WriteQuery): ReturnType<UncopiedWrites['decide']> {
    if (this.#hasWaited) return this.#writes.decide(query, this.#mayBeSuspending, performance.now());
    this.#hasWaited = true;
    void this.#awaitDirectReads().then(() => this.#repeat(query));
    return 'later';
  }

  async #awaitDirectReads(): Promise<void> {
    for (let poll = 0; poll < FIRST_WAIT_POLLS && this.#init.isShut(); poll++)
      await sleep(POLL_MS.step, { ref: false });
  }

  #repeat({ seq, port }: WriteQuery): void {
    this.#init.whenServed(() => this.#init.reply(seq, port, Errno.EAGAIN));
  }
}
