import { type LoopbackTransport, loopbackTransport, type TransportOptions } from '@dmlog/connector';
import { decodeReply, encodeRequestInto, type Reply, RequestType } from '@dmlog/protocol';

/** What fits a request of the kernel's. */
const REGIONS_PER_REQUEST = 41;
const FRAME_BYTES = 1024;
const ULOG_VERSION = 3;

/**
 * Sends a daemon in this process the requests that a kernel would send. There are no disks: writes and copies
 * exist only as requests.
 */
export class ModelledKernel {
  readonly #answers = new Map<number, (reply: Reply) => void>();
  readonly #frame = new Uint8Array(FRAME_BYTES);
  #transport: LoopbackTransport | null = null;
  /** The kernel's word for a table is unique. */
  nextTable = 1;
  #seq = 1;

  /** For the daemon: how it hears of requests. */
  readonly openTransport = (options: TransportOptions): LoopbackTransport => {
    this.#transport = loopbackTransport({ ...options, onReply: (bytes) => this.#answered(bytes) });
    return this.#transport;
  };

  /** Resolves with the words of the answer. */
  async ask(table: Table, type: number, data: Uint8Array | readonly number[] = []): Promise<number[]> {
    const seq = this.#seq++;
    const answer = new Promise<Reply>((resolve) => this.#answers.set(seq, resolve));
    const bytes = data instanceof Uint8Array ? data : wordsToBytes(data);
    const request = { type, version: ULOG_VERSION, seq, ...table, data: bytes };
    const end = encodeRequestInto(this.#frame, 0, request);
    this.#transport?.deliver(this.#frame.subarray(0, end));
    const reply = await answer;
    return reply.kind === 'full' ? bytesToWords(reply.data) : [];
  }

  #answered(bytes: Uint8Array): void {
    const reply = decodeReply(bytes);
    this.#answers.get(reply.seq)?.(reply);
    this.#answers.delete(reply.seq);
  }
}

/** A table in the kernel, by which it names a log. */
export interface Table {
  readonly uuid: string;
  readonly luid: { readonly low: number; readonly high: number };
}

export interface MirrorPlan {
  readonly uuid: string;
  /** Length and region size in sectors, as in the table: `8388608 disk /dev/log 1024`. */
  readonly arguments: string;
  readonly regionCount: number;
  /** Regions that are copied, and written to, in a step. */
  readonly copies: number;
  readonly writes: number;
}

/** Steps that a region stays marked after it was written. */
const MARKED_STEPS = 5;
/** Writes move on by that: a file that grows. */
const HOT_REGIONS = 64;

/** A mirror of such a kernel: it is copied, written to, and loses a leg if it is told to. */
export class ModelledMirror {
  readonly #kernel: ModelledKernel;
  readonly #plan: MirrorPlan;
  #table: Table;
  #step = 0;
  #isCopying = true;
  /** Marked regions, by the step in which they are cleared. */
  readonly #marked = new Map<number, number[]>();

  constructor(kernel: ModelledKernel, plan: MirrorPlan) {
    this.#kernel = kernel;
    this.#plan = plan;
    this.#table = this.#nextTable();
  }

  async create(): Promise<void> {
    await this.#load(this.#table);
    await this.#ask(RequestType.RESUME);
  }

  async step(): Promise<void> {
    this.#step++;
    await this.#copy();
    await this.#write();
    const done = this.#marked.get(this.#step);
    if (done === undefined) return;
    this.#marked.delete(this.#step);
    await this.#clear(done);
  }

  /** A leg fails the next writes. */
  async loseLeg(): Promise<void> {
    for (const region of this.#hotRegions(HOT_REGIONS / 4)) {
      await this.#ask(RequestType.SET_REGION_SYNC, [region, 0]);
    }
  }

  /** The leg works again, and the table is exchanged, as `dmlogctl recover` does. */
  async recover(): Promise<void> {
    const next = this.#nextTable();
    await this.#load(next);
    await this.#ask(RequestType.PRESUSPEND);
    await this.#ask(RequestType.POSTSUSPEND);
    const old = this.#table;
    this.#table = next;
    this.#marked.clear();
    await this.#ask(RequestType.RESUME);
    await this.#kernel.ask(old, RequestType.DTR);
    this.#isCopying = true;
  }

  async #copy(): Promise<void> {
    const copied: number[] = [];
    while (copied.length < this.#plan.copies && this.#isCopying) {
      const [isWork, region = 0] = await this.#ask(RequestType.GET_RESYNC_WORK);
      this.#isCopying = isWork === 1;
      if (!this.#isCopying) break;
      await this.#ask(RequestType.SET_REGION_SYNC, [region, 1]);
      copied.push(region);
    }
    await this.#clear(copied);
  }

  async #write(): Promise<void> {
    const busy = new Set([...this.#marked.values()].flat());
    const regions = this.#hotRegions(this.#plan.writes).filter((region) => !busy.has(region));
    const inSync: number[] = [];
    for (const region of regions) {
      const [isInSync] = await this.#ask(RequestType.IN_SYNC, [region]);
      if (isInSync === 1) inSync.push(region);
    }
    if (inSync.length === 0) return;
    await this.#ask(RequestType.MARK_REGION, inSync);
    await this.#ask(RequestType.FLUSH);
    this.#marked.set(this.#step + MARKED_STEPS, inSync);
  }

  async #clear(regions: readonly number[]): Promise<void> {
    for (let at = 0; at < regions.length; at += REGIONS_PER_REQUEST) {
      await this.#ask(RequestType.CLEAR_REGION, regions.slice(at, at + REGIONS_PER_REQUEST));
    }
  }

  #hotRegions(count: number): number[] {
    const from = (this.#step * 2) % this.#plan.regionCount;
    const regions = Array.from({ length: count }, () => from + Math.floor(Math.random() * HOT_REGIONS));
    return [...new Set(regions.map((region) => region % this.#plan.regionCount))];
  }

  #nextTable(): Table {
    return { uuid: this.#plan.uuid, luid: { low: this.#kernel.nextTable++, high: 1 } };
  }

  async #load(table: Table): Promise<void> {
    await this.#kernel.ask(table, RequestType.CTR, new TextEncoder().encode(this.#plan.arguments));
  }

  #ask(type: number, data: readonly number[] = []): Promise<number[]> {
    return this.#kernel.ask(this.#table, type, data);
  }
}

function wordsToBytes(words: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(words.length * 8);
  const view = new DataView(bytes.buffer);
  words.forEach((word, i) => {
    view.setBigUint64(8 * i, BigInt(word), true);
  });
  return bytes;
}

function bytesToWords(bytes: Uint8Array): number[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return Array.from({ length: bytes.byteLength >> 3 }, (_, i) => Number(view.getBigUint64(8 * i, true)));
}
