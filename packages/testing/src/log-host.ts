import { waitUntil } from '@dmlog/base';
import type { MakeLog } from '@dmlog/daemon';
import {
  type DirtyLog,
  Effects,
  type LogMemory,
  type MemoryHome,
  parseConstructor,
  ReplyKind,
} from '@dmlog/log';
import { freshControl } from '@dmlog/log/internal';
import {
  encodeRequestInto,
  FrameView,
  type RequestType,
  requestTypeName,
  VERSION_MAX,
} from '@dmlog/protocol';
import { encodeU64s, FRAME_BYTES, REPEAT_MS } from './modelled-kernel.js';

/** What a log has put into its effects for one request. */
export interface Answer {
  readonly kind: ReplyKind;
  readonly errno: number;
  readonly first: number;
  readonly second: number;
}

/** `errno` is null while a request is unanswered. */
interface Outcome {
  readonly errno: number | null;
}

/** Stands for kernel and daemon around one log. */
export interface LogHost {
  readonly log: DirtyLog;
  ask(type: RequestType, ...values: number[]): Answer;
  /** For a request that the log may answer later. */
  later(type: RequestType, ...values: number[]): Outcome | Promise<Outcome>;
  /** A new log takes over the state of the old one. Returns why it refuses that state, or null. */
  restart(): string | null;
}

const PORT = 0;
const LUID = { low: 1, high: 0xffff_8880 };

/** The host of a log that lives in memory. */
export class MemoryLogHost implements LogHost {
  log: DirtyLog;
  readonly #make: () => DirtyLog;
  #memory: LogMemory = { control: freshControl(), body: new Uint8Array(0) };
  readonly #effects = new Effects();
  readonly #frame = new Uint8Array(FRAME_BYTES);
  readonly #view = new FrameView(this.#frame);
  /** The errno of late answers, by the number of their request. */
  readonly #late = new Map<number, number>();
  #seq = 0;

  /** @param text `<sectors> <type> <arguments>` */
  constructor(makeLog: MakeLog, text: string, reconnected: boolean) {
    const parameters = parseConstructor(text, { memoryTypes: text.split(' ').slice(1, 2) });
    const home: MemoryHome = (bodyBytes) => {
      this.#memory = { control: this.#memory.control, body: new Uint8Array(bodyBytes) };
      return this.#memory;
    };
    this.#make = () => makeLog(parameters, reconnected, home);
    this.log = this.#make();
  }

  ask(type: RequestType, ...values: number[]): Answer {
    const request = { type, version: VERSION_MAX, seq: ++this.#seq, luid: LUID, uuid: 'test' };
    const end = encodeRequestInto(this.#frame, 0, { ...request, data: encodeU64s(values) });
    if (this.#view.decode(0, end) !== 0) throw new Error(`no kernel sends such a ${requestTypeName(type)}`);
    this.#step(() => this.log.request(this.#view, PORT, this.#effects));
    const { reply: kind, errno, first, second } = this.#effects;
    return { kind, errno, first, second };
  }

  async later(type: RequestType, ...values: number[]): Promise<Outcome> {
    const { kind, errno } = this.ask(type, ...values);
    const seq = this.#seq;
    if (kind === ReplyKind.ACK || kind === ReplyKind.ERROR) return { errno };
    if (kind !== ReplyKind.LATER) return { errno: null };
    await waitUntil(() => {
      // The daemon, too, ticks only a log that asks for it.
      if (this.log.needsTick) this.#step(() => this.log.tick(performance.now(), this.#effects));
      return this.#late.has(seq);
    }, REPEAT_MS);
    return { errno: this.#late.get(seq) ?? null };
  }

  restart(): string | null {
    this.log = this.#make();
    return this.log.restore(this.#memory);
  }

  #step(change: () => void): void {
    this.#effects.reset();
    change();
    const { late } = this.#effects;
    for (let i = 0; i < late.count; i++) {
      const seq = late.seq[i] as number;
      if (this.#late.has(seq)) throw new Error(`the log has answered request ${seq} twice`);
      this.#late.set(seq, late.errno[i] as number);
    }
  }
}
