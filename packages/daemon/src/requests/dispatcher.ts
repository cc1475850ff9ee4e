import { type FrameHandler, NO_REPLY, REPLY_LATER, SLOT_BYTES, type Transport } from '@dmlog/connector';
import { Effects, type LogName, LogRegistry, ReplyKind } from '@dmlog/log';
import {
  ACK_BYTES,
  DecodeCode,
  decodeCodeName,
  Errno,
  encodeAckInto,
  FrameView,
  RequestType,
  requestTypeName,
} from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import { KERNEL_PORT } from './frame-fields.js';
import { ImageVerdict, mayBeOnlyLoaded, settleImage } from './image-owner.js';
import { ReadRuns } from './read-runs.js';
import { RequestHolds } from './request-holds.js';
import type { Served } from './served.js';

/** Request types are 1 … 17; counters are kept for each. */
const REQUEST_TYPES = 18;

/**
 * This many refused requests are logged, then one in {@link REFUSED_LOGGED_EVERY}: a flood must not fill the
 * journal.
 */
const REFUSED_LOGGED_FIRST = 10;
const REFUSED_LOGGED_EVERY = 1000;

/** Makes the log that a CTR asks for. Replies by itself, later. */
export interface Constructor {
  /** `frame` is a copy. `found` is the log of that name, when there is one. */
  construct(frame: Uint8Array, port: number, found: Served | null): void;
}

/**
 * Gets the requests of mirrors with direct reads first. True: it makes the kernel repeat the request later.
 */
type Defers = (served: Served, view: FrameView, port: number) => boolean;

/** Plain counters, read by metrics and status; never reset. */
export interface DispatchCounters {
  /** By request type. */
  readonly requests: Float64Array;
  readonly errors: Float64Array;
  malformed: number;
  unknownLogs: number;
  silent: number;
}

/**
 * Takes a request from datagram to reply: decodes it in place, finds its log, has it served, and writes the
 * reply over the request. It allocates nothing on the way and throws nothing.
 */
export class Dispatcher {
  readonly logs = new LogRegistry<Served>();
  readonly counters: DispatchCounters = {
    requests: new Float64Array(REQUEST_TYPES),
    errors: new Float64Array(REQUEST_TYPES),
    malformed: 0,
    unknownLogs: 0,
    silent: 0,
  };
  readonly holds = new RequestHolds((seq, port, errno) => this.replyLate(seq, port, errno));
  readonly handle: FrameHandler;
  readonly #arena: Uint8Array;
  readonly #view: FrameView;
  readonly #effects = new Effects();
  /** Logs that were not resumed, and got a request that only a table in use sends. */
  readonly #used = new WeakSet<Served>();
  /** Counts the refused requests, to limit the log lines. */
  #refused = 0;
  #lastText = '';
  #lastTextBytes: Uint8Array = new Uint8Array(1);
  readonly #ack = new Uint8Array(ACK_BYTES);
  readonly #send: (bytes: Uint8Array, port: number) => void;
  readonly #logger: Logger;
  readonly #onTickNeeded: () => void;
  readonly #restoring: (name: LogName) => Promise<void> | null;
  readonly #restoringTables: (uuid: string) => Promise<unknown> | null;
  readonly #defers: Defers;
  readonly #onUnknown: (view: FrameView) => void;
  readonly #lastSeq: Uint32Array;
  readonly #reads: ReadRuns;
  #answersCtr: Constructor | null = null;

  constructor(init: {
    arena: Uint8Array;
    send: (bytes: Uint8Array, port: number) => void;
    logger: Logger;
    /** Called when a log wants ticks; often. */
    onTickNeeded: () => void;
    /** Resolves when the attempt to restore this log has ended. Null if no attempt is due. */
    restoring?: (name: LogName) => Promise<void> | null;
    /** The same for all tables with this uuid. */
    restoringTables?: (uuid: string) => Promise<unknown> | null;
    defers?: Defers;
    /** Called with a request for a log that is neither served nor being restored. */
    onUnknown?: (view: FrameView) => void;
    /** `[0]` is set to the sequence number of each request of the kernel. */
    lastSeq?: Uint32Array;
    transport?: Pick<Transport, 'repeatReply'>;
  }) {
    this.#arena = init.arena;
    this.#view = new FrameView(init.arena, SLOT_BYTES);
    this.#send = init.send;
    this.#logger = init.logger;
    this.#onTickNeeded = init.onTickNeeded;
    this.#restoring = init.restoring ?? (() => null);
    this.#restoringTables = init.restoringTables ?? (() => null);
    this.#defers = init.defers ?? (() => false);
    this.#onUnknown = init.onUnknown ?? (() => {});
    this.#lastSeq = init.lastSeq ?? new Uint32Array(1);
    this.#reads = new ReadRuns(init.transport ?? {}, this.counters.requests);
    this.handle = (offset, length, port) => this.#handle(offset, length, port);
  }

  /** Sets the handler of CTR. Call before the first frame. */
  constructWith(constructs: Constructor): void {
    this.#answersCtr = constructs;
  }

  /**
   * Answers an earlier request that returns nothing. An arrow function, because logs get it as a callback.
   */
  readonly replyLate = (seq: number, port: number, errno: number): void => {
    encodeAckInto(this.#ack, 0, seq, errno);
    this.#send(this.#ack, port);
  };

  #handle(offset: number, length: number, port: number): number {
    const view = this.#view;
    const code = view.decode(offset, length);
    if (code !== DecodeCode.OK) return this.#refuse(code, port);
    if (port === KERNEL_PORT) this.#lastSeq[0] = view.seq;
    const type = view.type;
    this.counters.requests[type] = (this.counters.requests[type] as number) + 1;
    const served = this.logs.find(view);
    if (type === RequestType.CTR) return this.#construct(offset, length, port, served);
    if (served === null) return this.#notServed(view, port);
    // Only the log of another table can show that this table is not in use.
    const restored = type === RequestType.RESUME ? this.#restoringTables(served.name.uuid) : null;
    if (restored !== null) return this.#askAgainAfter(restored, view.seq, port);
    if (!this.holds.isEmpty && this.holds.defers(served.name.uuid, view.seq, port)) return REPLY_LATER;
    if (served.reads !== undefined && this.#defers(served, view, port)) return REPLY_LATER;
    const isUsed = type === RequestType.RESUME && this.#used.has(served);
    if (type === RequestType.RESUME && !(isUsed && served.checksResume === true)) {
      if (mayBeOnlyLoaded(this.logs, served, isUsed)) return view.replyAck(0);
      const verdict = served.device === null ? ImageVerdict.OURS : settleImage(this.logs, served, isUsed);
      if (verdict !== ImageVerdict.OURS)
        return verdict === ImageVerdict.OTHER_TABLE ? view.replyAck(0) : NO_REPLY;
    }
    const effects = this.#effects;
    effects.reset();
    served.request(view, port, effects);
    if (type === RequestType.IN_SYNC && effects.reply === ReplyKind.VALUE && effects.first === 1)
      this.#reads.add(served);
    else this.#reads.end();
    // A clustered log answers SET_REGION_SYNC later.
    const isTaken = effects.reply === ReplyKind.ACK || effects.reply === ReplyKind.LATER;
    if (type === RequestType.SET_REGION_SYNC && isTaken && !view.inSync()) this.#legFailed(served);
    if (effects.reply === ReplyKind.UNKNOWN) this.#used.add(served);
    if (effects.destroyed) this.#forget(served);
    else if (served.log.needsTick) this.#onTickNeeded();
    return this.#reply(view, effects, type);
  }

  #reply(view: FrameView, effects: Effects, type: number): number {
    switch (effects.reply) {
      case ReplyKind.ACK:
        return view.replyAck(0);
      case ReplyKind.VALUE:
        return view.replyValue(effects.first);
      case ReplyKind.PAIR:
        return view.replyPair(effects.first, effects.second);
      case ReplyKind.LATER:
        return REPLY_LATER;
      case ReplyKind.UNKNOWN:
        return this.#unknown(type);
      case ReplyKind.ERROR:
        return this.#error(view, type, effects.errno);
      case ReplyKind.TEXT:
        return view.replyBytes(this.#textBytes(effects.text));
      default:
        return this.#leaveUnanswered(view, type);
    }
  }

  /**
   * The text with a NUL. The last one is kept, because the kernel asks for the same status again and again.
   */
  #textBytes(text: string): Uint8Array {
    if (text !== this.#lastText) {
      this.#lastText = text;
      this.#lastTextBytes = Buffer.from(`${text}\0`, 'latin1');
    }
    return this.#lastTextBytes;
  }

  /**
   * The kernel reports a failed leg. Only a table's first report is logged, as a leg that is gone causes
   * many.
   */
  #legFailed(served: Served): void {
    const { counters, name, dmName, recordedLegs } = served;
    // The write has only failed on the stand-in of a missing leg.
    if (recordedLegs?.inTable === 1) return;
    const isHandled = served.legFailed?.() === true;
    if (++counters.legFailures > 1 || isHandled) return;
    this.#logger.error(
      { uuid: name.uuid, mirror: dmName, region: this.#view.region(0) },
      `a leg failed: a region could not be written or copied to all of them, and is out of sync. Writes that met the failure wait in the kernel (handle_errors) until the table is reloaded. dmsetup status marks the leg with D; repair it, then: dmlogctl recover ${dmName ?? name.uuid}. In a mirror of LVM, dmeventd or lvconvert --repair drops the leg`,
    );
  }

  #error(view: FrameView, type: number, errno: number): number {
    this.counters.errors[type] = (this.counters.errors[type] as number) + 1;
    this.#logRefusal(view, type, errno);
    return view.replyError(-errno);
  }

  /**
   * No true answer is known. An error would be taken for "not in sync" (rule: silence, not a wrong answer).
   */
  #leaveUnanswered(view: FrameView, type: number): number {
    this.counters.silent++;
    this.#logRefusal(view, type, null);
    return NO_REPLY;
  }

  #logRefusal(view: FrameView, type: number, errno: number | null): void {
    if (!isLogged(++this.#refused)) return;
    const regions = Array.from({ length: view.regionCount }, (_, i) => view.region(i));
    this.#logger.warn(
      { uuid: view.uuidText(), request: requestTypeName(type), errno, regions, refused: this.#refused },
      errno === null
        ? 'request left unanswered, because no answer would be true: the kernel repeats it, and the I/O that asked waits'
        : "request refused with an error: the operation that needed it fails, and the kernel's log names it; if no line before this one says why, please report it",
    );
  }

  /**
   * A request for a log that is still being restored waits, and the kernel repeats it then. "Unknown" would
   * cost a reconnect of 2 s, and lose a suspend or a DTR, which the kernel does not repeat.
   */
  #notServed(view: FrameView, port: number): number {
    const { seq, type, luidLow, luidHigh } = view;
    const restored = this.#restoring({ uuid: view.uuidText(), luidLow, luidHigh });
    if (restored !== null) return this.#askAgainAfter(restored, seq, port);
    this.#onUnknown(view);
    return this.#unknown(type);
  }

  #askAgainAfter(restored: Promise<unknown>, seq: number, port: number): number {
    void restored.then(() => this.replyLate(seq, port, Errno.EAGAIN));
    return REPLY_LATER;
  }

  /**
   * The kernel makes the log again and repeats the request, without an I/O error (rule: an unknown log is
   * made again).
   */
  #unknown(type: number): number {
    this.counters.unknownLogs++;
    this.counters.errors[type] = (this.counters.errors[type] as number) + 1;
    return this.#view.replyError(-Errno.ESRCH);
  }

  #refuse(code: number, port: number): number {
    const view = this.#view;
    const seen = ++this.counters.malformed;
    if (isLogged(seen)) {
      this.#logger.warn(
        { reason: decodeCodeName(code), port, malformed: seen },
        'malformed frame refused: no log is touched by it',
      );
    }
    // The kernel takes an error to IN_SYNC for "not in sync" (rule: silence, not a wrong answer). A request
    // that cannot be answered gets no reply.
    if (!view.answerable || view.type === RequestType.IN_SYNC) return NO_REPLY;
    return view.replyError(-Errno.EINVAL);
  }

  #construct(offset: number, length: number, port: number, found: Served | null): number {
    // A copy with room for the reply: the slot is valid only until the handler returns.
    const frame = new Uint8Array(SLOT_BYTES);
    frame.set(this.#arena.subarray(offset, offset + Math.min(length, SLOT_BYTES)));
    (this.#answersCtr as Constructor).construct(frame, port, found);
    return REPLY_LATER;
  }

  #forget(served: Served): void {
    this.logs.remove(served.name);
    this.#logger.info({ uuid: served.name.uuid }, 'log destroyed by the kernel');
    for (const orphan of served.orphans ?? []) {
      orphan.discard();
      this.logs.remove(orphan.name);
    }
  }
}

function isLogged(count: number): boolean {
  return count <= REFUSED_LOGGED_FIRST || count % REFUSED_LOGGED_EVERY === 0;
}
