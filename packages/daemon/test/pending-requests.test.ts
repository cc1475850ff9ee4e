import { REPLY_LATER } from '@dmlog/connector';
import { ACK_BYTES, encodeAckInto } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { latePairs } from '../src/requests/late-values.js';
import { PendingRequests } from '../src/requests/pending-requests.js';
import { PendingSeqs } from '../src/state/pending-seqs.js';

it('leaves the numbers of requests without an answer to the next process, once', () => {
  const words = new Uint32Array(64);
  const pending = new PendingSeqs(words);
  for (const seq of [7, 64, 0xffff_ffff, 12]) pending.add(seq);
  pending.remove(12);
  pending.remove(13);
  const next = new PendingSeqs(words);
  expect(next.take().sort()).toEqual([0xffff_ffff, 64, 7].sort());
  expect(next.take()).toEqual([]);
});

it('keeps an old one while thousands come and go, and never more than there is room for', () => {
  const pending = new PendingSeqs(new Uint32Array(64));
  pending.add(5);
  for (let seq = 6; seq < 10_000; seq++) {
    pending.add(seq);
    if (seq >= 10) pending.remove(seq - 3);
  }
  expect(pending.take()).toContain(5);
  for (let seq = 1; seq < 10_000; seq++) pending.add(seq);
  expect(pending.take().length).toBeLessThanOrEqual(64);
});

it('forgets a request when its answer goes out, an acknowledgement as well as a reply with data', () => {
  const kept = new PendingSeqs(new Uint32Array(64));
  const lastSeq = new Uint32Array(1);
  const pending = new PendingRequests(lastSeq, kept);
  for (const seq of [11, 12, 13]) {
    lastSeq[0] = seq;
    pending.handled(REPLY_LATER, 0);
  }
  const ack = new Uint8Array(ACK_BYTES);
  encodeAckInto(ack, 0, 11, 0);
  pending.answered(ack, 0);
  latePairs((bytes, port) => pending.answered(bytes, port))(12, 0, 1, 5);
  expect(pending.count).toBe(1);
  expect(kept.take()).toEqual([13]);
});
