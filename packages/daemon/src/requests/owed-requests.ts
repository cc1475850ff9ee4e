import { NO_REPLY, REPLY_LATER } from '@dmlog/connector';
import type { OwedAnswers } from '../state/owed-answers.js';
import { seqOfReply } from './frame-fields.js';
import { KERNEL_PORT } from './kernel-port.js';

/** Requests that were read and are not answered yet. Some never are: the kernel has repeated them. */
export class OwedRequests {
  /** Those that this process means to answer. */
  count = 0;
  readonly #lastSeq: Uint32Array;
  readonly #kept: OwedAnswers | null;

  /** `lastSeq[0]`: number of the request that the kernel sent last. `kept`: for the next daemon. */
  constructor(lastSeq: Uint32Array, kept: OwedAnswers | null) {
    this.#lastSeq = lastSeq;
    this.#kept = kept;
  }

  /** The last request was handled, with this result. */
  handled(reply: number, port: number): void {
    if (reply === REPLY_LATER) this.count++;
    else if (reply !== NO_REPLY) return;
    if (port === KERNEL_PORT) this.#kept?.add(this.#lastSeq[0] as number);
  }

  /** An answer goes out that was not given in place. */
  answered(bytes: Uint8Array, port: number): void {
    this.count--;
    if (port === KERNEL_PORT) this.#kept?.remove(seqOfReply(bytes));
  }
}
