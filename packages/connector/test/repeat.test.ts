import { expect, it, onTestFinished } from 'vitest';
import { batchTransport } from '../src/index.js';
import { frame } from './frames.js';
import { netlinkPeer, serveOwn, until } from './rig.js';
import { describeSockets } from './rights.js';

const [SEQ_AT, REGION_AT, REGIONS] = [184, 196, 100];
const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset);
const seqOf = (bytes: Uint8Array): number => viewOf(bytes).getUint32(SEQ_AT, true);

/** A handler that answers `value`, and offers each answer for repetition. */
function setUp(pollMicroseconds: number) {
  const replies: Uint8Array[] = [];
  const transport = batchTransport({ acceptUserRequests: true, pollMicroseconds });
  const peer = netlinkPeer(replies);
  onTestFinished(() => peer.close());
  onTestFinished(() => transport.close());
  const state = { value: 1, sent: 0, repeated: 0, handled: [] as number[] };
  serveOwn(transport, (bytes) => {
    state.handled.push(seqOf(bytes));
    viewOf(bytes).setBigUint64(REGION_AT, BigInt(state.value), true);
    transport.repeatReply?.(REGIONS, (count) => {
      state.repeated += count;
    });
    return bytes.length;
  });
  /** The requests wait in the socket, so that no JavaScript runs between them. */
  const send = async (...requests: Uint8Array[]): Promise<void> => {
    transport.handOver?.pause();
    for (const bytes of requests) {
      viewOf(bytes).setUint32(SEQ_AT, ++state.sent, true);
      peer.request(bytes);
    }
    await new Promise((resolve) => setTimeout(resolve, 5));
    transport.handOver?.resume();
    await until(() => replies.length === state.sent);
  };
  /** After a lone request the transport receives one at a time, as from a kernel. */
  const ask = (...requests: Uint8Array[]) => send(question()).then(() => send(...requests));
  return { state, replies, ask };
}

function question(region = REGIONS - 1, size?: number): Uint8Array {
  const bytes = frame(1, size);
  viewOf(bytes).setBigUint64(REGION_AT, BigInt(region), true);
  return bytes;
}

const differingAt = (at: number): Uint8Array => question().map((byte, i) => (i === at ? byte ^ 1 : byte));

describeSockets('a reply that the handler offers for repetition', () => {
  it.each([0, 50])(
    'is counted, and is not repeated once JavaScript has run (searching %i us)',
    async (us) => {
      const { state, replies, ask } = setUp(us);
      for (; state.value <= 20; state.value++) await ask(question(0), question());
      expect(replies.map((reply) => [seqOf(reply), reply[REGION_AT]])).toEqual(
        replies.map((_, i) => [i + 1, Math.floor(i / 3) + 1]),
      );
      expect(state.repeated).toBeGreaterThan(0);
      expect(state.handled.length + state.repeated).toBe(state.sent);
    },
  );

  it('answers no other log, request, size or region', async () => {
    const { state, ask } = setUp(0);
    const others = [16, 23, 32, 43, 44, 172, 176, 188, 195].map(differingAt);
    for (const other of [...others, question(REGIONS), question(2 ** 32), question(0, 212)]) {
      await ask(question(), question(), other);
      expect(state.handled.at(-1)).toBe(state.sent);
    }
    expect(state.repeated).toBeGreaterThan(0);
  });

  it('leaves the handler one request in 65 at least', async () => {
    const { state, ask } = setUp(0);
    await ask(...Array.from({ length: 200 }, () => question()));
    const gaps = state.handled.map((seq, i) => (state.handled[i + 1] ?? state.sent + 1) - seq);
    expect(Math.max(...gaps)).toBeLessThanOrEqual(65);
  });
});
