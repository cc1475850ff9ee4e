import { errorText, withTimeout } from '@dmlog/base';
import {
  type LoopbackTransport,
  loopbackTransport,
  type Transport,
  type TransportOptions,
} from '@dmlog/connector';
import {
  decodeReply,
  Errno,
  encodeRequestInto,
  type Luid,
  REGIONS_PER_REQUEST_MAX,
  type Reply,
  RequestType,
  requestTypeName,
  VERSION_MAX,
} from '@dmlog/protocol';

/** Room for any request of the kernel. */
export const FRAME_BYTES = 1024;

/** The kernel repeats a request after this time (DM_ULOG_RETRY_TIMEOUT, dm-log-userspace-transfer.c). */
export const REPEAT_MS = 15_000;

/** A real kernel repeats for ever. The model fails instead, so that a test ends. */
const SENDS_MAX = 4;

/** The kernel does not reconnect for these (dm-log-userspace-base.c). */
const WITHOUT_RECONNECT: readonly number[] = [
  RequestType.CTR,
  RequestType.DTR,
  RequestType.RESUME,
  RequestType.PRESUSPEND,
  RequestType.POSTSUSPEND,
];

/** A request that the daemon has refused, or has not answered. */
export class RequestError extends Error {
  override readonly name = 'RequestError';
  readonly code = 'ERR_TESTING_REQUEST';
  /** The positive errno of the reply. Null: there was no reply. */
  readonly errno: number | null;

  constructor(message: string, errno: number | null, options?: ErrorOptions) {
    super(message, options);
    this.errno = errno;
  }
}

type Send = (type: RequestType, data: Uint8Array) => Promise<Uint8Array>;

/**
 * Sends a daemon in this process the requests of the kernel's `dm-log-userspace`. As the kernel does, it
 * repeats a request that gets EAGAIN or stays unanswered, and reconnects to a log that the daemon does not
 * know.
 */
export class ModelledKernel {
  readonly #waiting = new Map<number, (reply: Reply) => void>();
  #transport: LoopbackTransport | null = null;
  /** What the daemon threw while it served the last request. */
  #thrown: Error | null = null;
  #seq = 0;
  #tables = 0;

  /** The part `openTransport` of `startDaemon`. The last daemon that calls it gets the requests. */
  readonly openTransport = (options: TransportOptions): Transport => {
    this.#transport = loopbackTransport({
      ...options,
      onReply: (bytes) => {
        const reply = decodeReply(bytes);
        this.#waiting.get(reply.seq)?.(reply);
      },
      onFault: (fault) => {
        if (fault.kind === 'handler') this.#thrown = fault.error;
        options.onFault?.(fault);
      },
    });
    return this.#transport;
  };

  /**
   * Makes the log of a new table, as `dmsetup load` does.
   *
   * @param text the mirror's length in sectors, the log type and its arguments: `16384 core 1024 nosync`.
   * @throws RequestError if the daemon refuses the log.
   */
  async load(uuid: string, text: string): Promise<KernelLog> {
    const luid = { low: ++this.#tables, high: 0xffff_8880 };
    const send: Send = (type, data) => this.#send(uuid, luid, type, data);
    const construct = (end: string) => send(RequestType.CTR, new TextEncoder().encode(`${text}${end}`));
    await construct('');
    return new KernelLog(async (type, data) => {
      try {
        return await send(type, data);
      } catch (error) {
        if ((error as RequestError).errno !== Errno.ESRCH || WITHOUT_RECONNECT.includes(type)) throw error;
        // The NUL is all that distinguishes a reconnect from a new table.
        await construct('\0');
        await send(RequestType.RESUME, new Uint8Array(0));
        return send(type, data);
      }
    });
  }

  async #send(uuid: string, luid: Luid, type: RequestType, data: Uint8Array): Promise<Uint8Array> {
    const what = `${requestTypeName(type)} of ${uuid}`;
    const frame = new Uint8Array(FRAME_BYTES);
    for (let sends = 0; sends < SENDS_MAX; sends++) {
      const seq = ++this.#seq;
      const end = encodeRequestInto(frame, 0, { type, version: VERSION_MAX, seq, luid, uuid, data });
      const reply = await this.#roundTrip(seq, frame.subarray(0, end), what);
      if (reply === undefined) continue;
      const errno = reply.kind === 'ack' ? reply.errno : Math.abs(reply.error);
      if (errno === 0) return reply.kind === 'full' ? reply.data : new Uint8Array(0);
      if (errno !== Errno.EAGAIN)
        throw new RequestError(`the daemon refused ${what} with errno ${errno}`, errno);
    }
    throw new RequestError(`the daemon has not answered ${what}, which was sent ${SENDS_MAX} times`, null);
  }

  async #roundTrip(seq: number, frame: Uint8Array, what: string): Promise<Reply | undefined> {
    if (this.#transport === null)
      throw new RequestError(`no daemon gets ${what}: give openTransport to startDaemon first`, null);
    const reply = new Promise<Reply>((resolve) => this.#waiting.set(seq, resolve));
    try {
      this.#transport.deliver(frame);
      const cause = this.#thrown;
      this.#thrown = null;
      if (cause !== null) throw new RequestError(`${what} failed: ${errorText(cause)}`, null, { cause });
      return await withTimeout(reply, REPEAT_MS);
    } finally {
      this.#waiting.delete(seq);
    }
  }
}

/** The kernel's end of one table's log. Regions count from 0. Each method rejects with a {@link RequestError}. */
export class KernelLog {
  readonly #send: Send;

  /** @internal */
  constructor(send: Send) {
    this.#send = send;
  }

  /** Sends any request. `values` and the result are the u64 of its data. */
  async ask(type: RequestType, ...values: number[]): Promise<number[]> {
    return decodeU64s(await this.#send(type, encodeU64s(values)));
  }

  async resume(): Promise<void> {
    await this.ask(RequestType.RESUME);
  }

  async suspend(): Promise<void> {
    await this.ask(RequestType.PRESUSPEND);
    await this.ask(RequestType.POSTSUSPEND);
  }

  /** The table is removed. */
  async destroy(): Promise<void> {
    await this.ask(RequestType.DTR);
  }

  /** What comes before writes to these regions: MARK_REGION, then FLUSH. */
  mark(...regions: number[]): Promise<void> {
    return this.#flushed(RequestType.MARK_REGION, regions);
  }

  /** What follows the last write to these regions: CLEAR_REGION, then FLUSH. */
  clear(...regions: number[]): Promise<void> {
    return this.#flushed(RequestType.CLEAR_REGION, regions);
  }

  async isClean(region: number): Promise<boolean> {
    return (await this.ask(RequestType.IS_CLEAN, region))[0] === 1;
  }

  async isInSync(region: number): Promise<boolean> {
    return (await this.ask(RequestType.IN_SYNC, region))[0] === 1;
  }

  /** The number of regions in sync. */
  async syncCount(): Promise<number> {
    return (await this.ask(RequestType.GET_SYNC_COUNT))[0] as number;
  }

  /** The region that the kernel is to copy next, or null. */
  async resyncWork(): Promise<number | null> {
    const [isWork, region] = await this.ask(RequestType.GET_RESYNC_WORK);
    return isWork === 1 ? (region as number) : null;
  }

  /** True: the region was copied to all legs. False: a leg has failed a write to it. */
  async setInSync(region: number, isInSync: boolean): Promise<void> {
    await this.ask(RequestType.SET_REGION_SYNC, region, isInSync ? 1 : 0);
  }

  /** The log's part of `dmsetup status`. */
  async statusText(): Promise<string> {
    const text = await this.#send(RequestType.STATUS_INFO, new Uint8Array(0));
    return new TextDecoder().decode(text).replace(/\0$/, '');
  }

  async #flushed(type: RequestType, regions: readonly number[]): Promise<void> {
    for (let at = 0; at < regions.length; at += REGIONS_PER_REQUEST_MAX)
      await this.ask(type, ...regions.slice(at, at + REGIONS_PER_REQUEST_MAX));
    if (regions.length > 0) await this.ask(RequestType.FLUSH);
  }
}

const U64_BYTES = 8;

/** The data of requests and replies is a list of u64. */
export function encodeU64s(values: readonly number[]): Uint8Array {
  return new Uint8Array(BigUint64Array.from(values, (value) => BigInt(value)).buffer);
}

function decodeU64s(bytes: Uint8Array): number[] {
  const whole = Uint8Array.from(bytes.subarray(0, bytes.byteLength - (bytes.byteLength % U64_BYTES)));
  return Array.from(new BigUint64Array(whole.buffer), Number);
}
