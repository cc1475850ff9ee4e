import { decodeReply, decodeRequest, RequestType, type TraceRecord } from '@dmlog/protocol';

/** How far behind a request its recorded reply is looked for. */
const RECORDS_MAX = 65_536;
const BYTES_MAX = 32 << 20;
/** ESRCH: the daemon had no such log. */
const UNKNOWN_LOG = 3;

/** A request of a trace, with the reply that was recorded for it. */
export interface Exchange {
  readonly request: TraceRecord;
  readonly reply: Uint8Array | undefined;
}

/** Pairs the requests of a trace with their replies, in bounded memory. Pure. */
export class TraceWindow {
  /** Uuids of the logs that answered requests before the trace shows their CTR. Their requests are left out. */
  readonly inUseBefore = new Set<string>();
  readonly #made = new Set<string>();
  /** By position in the trace. */
  readonly #records = new Map<number, TraceRecord>();
  /** By sequence number: the uuid of a request to a log that was not made yet. */
  readonly #asked = new Map<number, string>();
  readonly #replies = new Map<number, Uint8Array>();
  #first = 0;
  #bytes = 0;

  add(record: TraceRecord): void {
    const { dir, frame } = record;
    this.#records.set(this.#first + this.#records.size, record);
    this.#bytes += frame.byteLength;
    if (dir === 'from-kernel') {
      const { type, uuid, seq } = decodeRequest(frame);
      if (type === RequestType.CTR) this.#made.add(uuid);
      else if (!this.#made.has(uuid)) this.#asked.set(seq, uuid);
      return;
    }
    const reply = decodeReply(frame);
    this.#replies.set(reply.seq, frame);
    const uuid = this.#asked.get(reply.seq);
    const errno = reply.kind === 'ack' ? reply.errno : -reply.error;
    if (uuid !== undefined && errno !== UNKNOWN_LOG) this.inUseBefore.add(uuid);
  }

  /** Takes the oldest requests out until the window is within its bounds. At the end of the trace: all. */
  *take({ isEnd }: { readonly isEnd: boolean }): Generator<Exchange> {
    while (this.#records.size > (isEnd ? 0 : RECORDS_MAX) || this.#bytes > BYTES_MAX) {
      const record = this.#records.get(this.#first) as TraceRecord;
      this.#records.delete(this.#first++);
      this.#bytes -= record.frame.byteLength;
      if (record.dir === 'to-kernel') {
        const { seq } = decodeReply(record.frame);
        if (this.#replies.get(seq) === record.frame) this.#replies.delete(seq);
        continue;
      }
      const { seq, uuid } = decodeRequest(record.frame);
      this.#asked.delete(seq);
      if (!this.inUseBefore.has(uuid)) yield { request: record, reply: this.#replies.get(seq) };
    }
  }
}
