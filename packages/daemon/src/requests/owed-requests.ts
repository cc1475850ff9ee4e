import { NO_REPLY, REPLY_LATER } from '@dmlog/connector';
import type { OwedAnswers } from '../state/owed-answers.js';
import { KERNEL_PORT, seqOfReply } from './frame-fields.js';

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

/** A mirror has a request or two under way. */
const KEPT_MAX = 16;

/**
 * The last requests of a log that had no true answer. When there is one, the kernel is asked to repeat them,
 * instead of after 15 s.
 */
export class Unanswered {
  readonly #again: (seq: number, port: number) => void;
  readonly #requests: { readonly seq: number; readonly port: number }[] = [];

  /** `again` asks for the repetition of a request that was left unanswered. */
  constructor(again: (seq: number, port: number) => void) {
    this.#again = again;
  }

  get isEmpty(): boolean {
    return this.#requests.length === 0;
  }

  add(seq: number, port: number): void {
    if (this.#requests.length >= KEPT_MAX) this.#requests.shift();
    this.#requests.push({ seq, port });
  }

  askAgain(): void {
    for (const { seq, port } of this.#requests.splice(0)) this.#again(seq, port);
  }
}
