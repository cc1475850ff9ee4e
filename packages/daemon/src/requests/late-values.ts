/**
 * Answers earlier requests that return numbers, with full replies. The kernel finds its request by the `seq`
 * of the body alone (`fill_pkg` in dm-log-userspace-transfer.c), so luid and uuid stay empty.
 */
import { encodeReplyInto, RequestType } from '@dmlog/protocol';

/** Bytes of a full reply with two numbers, and room to spare. */
const FRAME_BYTES = 256;

type Send = (bytes: Uint8Array, port: number) => void;
export type LateValues = (seq: number, port: number, first: number, second?: number) => void;

export const latePairs = (send: Send): LateValues => lateValues(send, RequestType.GET_RESYNC_WORK, 2);
export const lateInSync = (send: Send): LateValues => lateValues(send, RequestType.IN_SYNC, 1);
export const lateCounts = (send: Send): LateValues => lateValues(send, RequestType.GET_SYNC_COUNT, 1);

function lateValues(send: Send, type: RequestType, count: 1 | 2): LateValues {
  const frame = new Uint8Array(FRAME_BYTES);
  const words = new DataView(new ArrayBuffer(16));
  const data = new Uint8Array(words.buffer, 0, 8 * count);
  const luid = { low: 0, high: 0 };
  return (seq, port, first, second = 0) => {
    words.setBigUint64(0, BigInt(first), true);
    words.setUint32(8, second, true);
    const end = encodeReplyInto(frame, 0, {
      kind: 'full',
      type,
      version: 3,
      seq,
      luid,
      uuid: '',
      data,
      error: 0,
    });
    send(frame.subarray(0, end), port);
  };
}
