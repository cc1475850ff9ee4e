import { REPLY_LATER } from '@dmlog/connector';
import { ACK_BYTES, encodeAckInto } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { latePairs } from '../src/requests/late-values.js';
import { OwedRequests } from '../src/requests/owed-requests.js';
import { OwedAnswers } from '../src/state/owed-answers.js';

it('leaves the numbers of requests without an answer to the next process, once', () => {
  const words = new Uint32Array(64);
  const owed = new OwedAnswers(words);
  for (const seq of [7, 64, 0xffff_ffff, 12]) owed.add(seq);
  owed.remove(12);
  owed.remove(13);
  const next = new OwedAnswers(words);
  expect(next.take().sort()).toEqual([0xffff_ffff, 64, 7].sort());
  expect(next.take()).toEqual([]);
});

it('keeps an old one while thousands come and go, and never more than there is room for', () => {
  const owed = new OwedAnswers(new Uint32Array(64));
  owed.add(5);
  for (let seq = 6; seq < 10_000; seq++) {
    owed.add(seq);
    if (seq >= 10) owed.remove(seq - 3);
  }
  expect(owed.take()).toContain(5);
  for (let seq = 1; seq < 10_000; seq++) owed.add(seq);
  expect(owed.take().length).toBeLessThanOrEqual(64);
});

it('forgets a request when its answer goes out, an acknowledgement as well as a reply with data', () => {
  const kept = new OwedAnswers(new Uint32Array(64));
  const lastSeq = new Uint32Array(1);
  const owed = new OwedRequests(lastSeq, kept);
  for (const seq of [11, 12, 13]) {
    lastSeq[0] = seq;
    owed.handled(REPLY_LATER, 0);
  }
  const ack = new Uint8Array(ACK_BYTES);
  encodeAckInto(ack, 0, 11, 0);
  owed.answered(ack, 0);
  latePairs((bytes, port) => owed.answered(bytes, port))(12, 0, 1, 5);
  expect(owed.count).toBe(1);
  expect(kept.take()).toEqual([13]);
});
