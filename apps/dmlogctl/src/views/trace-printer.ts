import { errorText } from '@dmlog/base';
import {
  decodeReply,
  decodeRequest,
  type Reply,
  type Request,
  RequestType,
  requestTypeName,
} from '@dmlog/protocol';

/** A datagram as the daemon's control socket reports it. */
export interface TracedFrame {
  readonly us: number;
  readonly dir: 'from-kernel' | 'to-kernel';
  readonly hex: string;
}

/** Decodes frames. Remembers unanswered requests, because a reply can only be decoded with its request. */
export class TracePrinter {
  readonly #open = new Map<number, { request: Request; us: number }>();

  line({ us, dir, hex }: TracedFrame): string {
    const time = (us / 1e6).toFixed(6).padStart(12);
    try {
      const bytes = Buffer.from(hex, 'hex');
      return `${time} ${dir === 'from-kernel' ? `> ${this.#request(decodeRequest(bytes), us)}` : `< ${this.#reply(decodeReply(bytes), us)}`}\n`;
    } catch (cause) {
      return `${time} ${dir === 'from-kernel' ? '>' : '<'} not decodable (${errorText(cause)}): ${hex}\n`;
    }
  }

  #request(request: Request, us: number): string {
    if (this.#open.size > 4096) this.#open.clear();
    this.#open.set(request.seq, { request, us });
    return `${head(request.seq, request.type)} ${request.uuid}${payload(request.type, request.data)}`;
  }

  #reply(reply: Reply, us: number): string {
    const asked = this.#open.get(reply.seq);
    this.#open.delete(reply.seq);
    const type = asked?.request.type ?? (reply.kind === 'full' ? reply.type : 0);
    const took = asked === undefined ? '' : ` after ${us - asked.us} µs`;
    return `${head(reply.seq, type)} ${answerText(type, reply)}${took}`;
  }
}

/**
 * What an answer to a request of this type means: `ok 5`, `errno 22`. An acknowledgement means the same as an
 * empty reply.
 */
export function answerText(type: number, reply: Reply): string {
  const errno = reply.kind === 'ack' ? reply.errno : -reply.error;
  const result = errno === 0 ? 'ok' : `errno ${errno}`;
  return `${result}${reply.kind === 'full' ? answer(type, reply.data) : ''}`;
}

function head(seq: number, type: number): string {
  return `${String(seq).padStart(8)} ${type === 0 ? '?' : requestTypeName(type)}`;
}

const integersOf = (data: Uint8Array): number[] => {
  const view = new DataView(data.buffer, data.byteOffset, data.byteLength);
  return Array.from({ length: data.byteLength >> 3 }, (_, i) => Number(view.getBigUint64(8 * i, true)));
};

const text = (data: Uint8Array): string =>
  Buffer.from(data)
    .toString('latin1')
    .replace(/\0.*$/s, '')
    .replace(/[^\x20-\x7e]/g, '?');

function payload(type: number, data: Uint8Array): string {
  if (data.byteLength === 0) return '';
  if (type === RequestType.CTR) return ` "${text(data)}"`;
  const [region, value] = integersOf(data);
  if (type === RequestType.SET_REGION_SYNC)
    return ` region ${region} ${value === 0 ? 'out of sync' : 'in sync'}`;
  return ` ${integersOf(data).join(' ')}`;
}

function answer(type: number, data: Uint8Array): string {
  if (data.byteLength === 0) return '';
  const isText =
    type === RequestType.CTR || type === RequestType.STATUS_INFO || type === RequestType.STATUS_TABLE;
  return isText ? ` "${text(data)}"` : ` ${integersOf(data).join(' ')}`;
}
