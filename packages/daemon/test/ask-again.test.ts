import { decodeReply, Errno } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { askAgain, SEQS_AFTER, SEQS_BEFORE } from '../src/requests/pending-requests.js';

it.each([5000, 0xffff_fffe])('has a request that waits around number %i repeated, once', (last) => {
  for (const distance of [-SEQS_BEFORE, -1, 0, 1, SEQS_AFTER]) {
    let waiting = (last + distance) >>> 0;
    let repeats = 0;
    askAgain(last, [], (bytes, port) => {
      expect(port).toBe(0);
      const reply = decodeReply(bytes);
      expect(reply).toMatchObject({ kind: 'ack', errno: Errno.EAGAIN });
      if (reply.seq !== waiting) return;
      // As the kernel does, at once and under the next number.
      repeats++;
      waiting = (waiting + 1) >>> 0;
    });
    expect({ distance, repeats }).toEqual({ distance, repeats: 1 });
  }
});
