import { ACK_BYTES, Errno, encodeAckInto } from '@dmlog/protocol';
import { KERNEL_PORT } from './frame-fields.js';

/**
 * This many requests before the last one seen may be owed an answer. Older ones are listed in `OwedAnswers`.
 */
export const SEQS_BEFORE = 1024;

/**
 * So many requests after it may have been on their way to the process that died. A mirror has one request
 * under way.
 */
export const SEQS_AFTER = 1024;

/**
 * Asks the kernel to repeat the requests that the last daemon did not answer. Otherwise the kernel and the
 * mirror wait for 15 s.
 *
 * The last of these requests are not known, but their numbers lie around the last one seen. So "again" is
 * said to all numbers there. The kernel ignores a number that no request waits under (`fill_pkg`), and a
 * repeated request has no effect of its own (rule: a repeat changes nothing). Only after an acknowledgement
 * does the kernel remember how much room the answer has.
 *
 * The highest number comes first: a repeated request gets the next number, and would otherwise be told
 * "again" once more. `owed`: older requests that are known.
 */
export function askAgain(
  lastSeq: number,
  owed: readonly number[],
  send: (bytes: Uint8Array, port: number) => void,
): void {
  const ack = new Uint8Array(ACK_BYTES);
  const ask = (seq: number): void => {
    encodeAckInto(ack, 0, seq, Errno.EAGAIN);
    send(ack, KERNEL_PORT);
  };
  for (let distance = SEQS_AFTER; distance >= -SEQS_BEFORE; distance--) ask((lastSeq + distance) >>> 0);
  for (const seq of owed) if ((lastSeq - seq) >>> 0 > SEQS_BEFORE) ask(seq);
}
