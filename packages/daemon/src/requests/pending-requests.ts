import { NO_REPLY, REPLY_LATER } from '@dmlog/connector';
import { ACK_BYTES, Errno, encodeAckInto } from '@dmlog/protocol';
import type { PendingSeqs } from '../state/pending-seqs.js';
import { KERNEL_PORT, seqOfReply } from './frame-fields.js';

/** Requests that were read and are not answered yet. Some never are: the kernel has repeated them. */
export class PendingRequests {
  /** The requests that this process will answer. */
  count = 0;
  readonly #lastSeq: Uint32Array;
  readonly #kept: PendingSeqs | null;

  /**
   * `lastSeq[0]` is the number of the kernel's last request. `kept` lists the pending ones for the next
   * daemon.
   */
  constructor(lastSeq: Uint32Array, kept: PendingSeqs | null) {
    this.#lastSeq = lastSeq;
    this.#kept = kept;
  }

  /** Records that the handler has returned `reply` for the last request. */
  handled(reply: number, port: number): void {
    if (reply === REPLY_LATER) this.count++;
    else if (reply !== NO_REPLY) return;
    if (port === KERNEL_PORT) this.#kept?.add(this.#lastSeq[0] as number);
  }

  /** Records that a late answer is sent. */
  answered(bytes: Uint8Array, port: number): void {
    this.count--;
    if (port === KERNEL_PORT) this.#kept?.remove(seqOfReply(bytes));
  }
}

/** A mirror has a request or two under way. */
const KEPT_MAX = 16;

/**
 * The last requests of a log that were left unanswered, because no answer would have been true. Once the log
 * can answer, the kernel is asked to repeat them, which saves its timeout of 15 s.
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

/** This many requests before the last one seen may be unanswered. `PendingSeqs` lists older ones. */
export const SEQS_BEFORE = 1024;

/**
 * This many requests after the last one seen may have been on their way to the process that died. A mirror
 * has one request under way.
 */
export const SEQS_AFTER = 1024;

/**
 * Asks the kernel to repeat the requests that the last daemon did not answer. Otherwise the kernel and the
 * mirror wait for 15 s.
 *
 * The last of these requests are not known, but their numbers lie around the last one seen. So all numbers
 * there are answered with EAGAIN. The kernel ignores a number that no request waits under (`fill_pkg`), and a
 * repeated request has no effect of its own (rule: a repeat changes nothing). Only after an acknowledgement
 * does the kernel remember how much room the answer has.
 *
 * The highest number comes first: a repeated request gets the next number, and would otherwise get EAGAIN
 * once more. `pending` has the numbers of older unanswered requests.
 */
export function askAgain(
  lastSeq: number,
  pending: readonly number[],
  send: (bytes: Uint8Array, port: number) => void,
): void {
  const ack = new Uint8Array(ACK_BYTES);
  const ask = (seq: number): void => {
    encodeAckInto(ack, 0, seq, Errno.EAGAIN);
    send(ack, KERNEL_PORT);
  };
  for (let distance = SEQS_AFTER; distance >= -SEQS_BEFORE; distance--) ask((lastSeq + distance) >>> 0);
  for (const seq of pending) if ((lastSeq - seq) >>> 0 > SEQS_BEFORE) ask(seq);
}
