import timers from 'node:timers/promises';
import { type LoopbackTransport, loopbackTransport } from '@dmlog/connector';
import { createLogger, loadConfig, startDaemon } from '@dmlog/daemon';
import type { OpenedStore } from '@dmlog/daemon/internal';
import { imageBytes, parseConstructor } from '@dmlog/log';
import { ExitCode } from '@dmlog/mirrors';
import {
  decodeReply,
  decodeRequest,
  encodeReplyInto,
  encodeRequestInto,
  RequestType,
  type TraceRecord,
} from '@dmlog/protocol';
import type { Environment } from '../shell/environment.js';
import { DaemonCopies } from '../traces/daemon-copies.js';
import { TraceFile } from '../traces/trace-file.js';
import { type Exchange, TraceWindow } from '../traces/trace-window.js';
import { answerText, TracePrinter } from '../views/trace-printer.js';

/** Turns of the event loop that an answer may take: everything is in memory. */
const TURNS_MAX = 1000;
const BLOCK_BYTES = 4096;

/**
 * `replay`: sends the recorded requests to a fresh daemon whose log device is in memory. Compares its answers
 * with the recorded answers.
 */
export async function replay(
  file: string,
  { verbose }: { verbose?: boolean },
  { out, signal }: Environment,
): Promise<number> {
  const trace = new TraceFile(file);
  const window = new TraceWindow();
  const printer = new TracePrinter();
  const totals = { requests: 0, same: 0, different: 0, unanswered: 0, notRecorded: 0 };
  const copies = new DaemonCopies();
  let isClustered = false;
  const daemon = await startReplayDaemon();
  const play = async ({ request, reply }: Exchange): Promise<void> => {
    const answer = await daemon.ask(request.frame);
    const { type } = decodeRequest(request.frame);
    const isHidden = !isClustered && copies.hides(request.frame, answer, reply);
    const verdict = compare(type, answer, isHidden ? undefined : reply, isClustered);
    totals.requests++;
    totals[verdict]++;
    if (verbose !== true && verdict !== 'different' && verdict !== 'unanswered') return;
    out(printer.line(lineOf(request)));
    if (answer !== undefined) out(printer.line(lineOf({ us: request.us, dir: 'to-kernel', frame: answer })));
    if (reply !== undefined && verdict !== 'same')
      out(`     recorded: ${answerText(type, decodeReply(reply))}\n`);
  };
  try {
    for await (const found of trace.records(signal)) {
      const record = asLocal(found);
      if (record !== found && !isClustered) {
        isClustered = true;
        out(
          'clustered logs are replayed as local logs (core, disk): answers that depend on the group or on other nodes differ\n',
        );
      }
      window.add(record);
      for (const exchange of window.take({ isEnd: false })) await play(exchange);
    }
    if (window.inUseBefore.size > 0) {
      out(
        `in use before the recording began, so their state is unknown: ${[...window.inUseBefore].join(', ')}. Start dmlogctl trace before you create the mirror\n`,
      );
    }
    for (const exchange of window.take({ isEnd: true })) await play(exchange);
  } finally {
    await daemon.stop();
  }
  if (copies.uuids.size > 0)
    out(
      `the daemon did not leave the resync of ${[...copies.uuids].join(', ')} to the kernel. Its own copies are not in a trace, so answers about what is in sync count as not recorded\n`,
    );
  out(
    `${trace.header.scenario}: ${totals.requests} requests, ${totals.same} answered as recorded, ${totals.different} differently, ${totals.unanswered} unanswered, ${totals.notRecorded} without a recorded answer\n`,
  );
  if (totals.requests === 0 && window.inUseBefore.size > 0) return ExitCode.DATA;
  return totals.different + totals.unanswered === 0 ? ExitCode.OK : ExitCode.FOUND;
}

interface ReplayDaemon {
  /** Undefined: no answer came. */
  ask(frame: Uint8Array): Promise<Uint8Array | undefined>;
  stop(): Promise<void>;
}

/** A daemon without a kernel, whose log devices are in memory. */
async function startReplayDaemon(): Promise<ReplayDaemon> {
  const answers = new Map<number, Uint8Array>();
  let transport: LoopbackTransport | undefined;
  let deviceBytes = BLOCK_BYTES;
  const logging = createLogger({ name: 'replay', level: 'silent' });
  const config = loadConfig({ flags: { logLevel: 'silent', lazyClearMs: 0, deadLegs: 'hold' } });
  const daemon = await startDaemon(config, logging.logger, {
    openTransport: (options) => {
      transport = loopbackTransport({
        ...options,
        onReply: (bytes) => void answers.set(decodeReply(bytes).seq, bytes),
      });
      return transport;
    },
    openState: () => null,
    openStore: async (device) => memoryStore(device, new Uint8Array(deviceBytes)),
    findName: async () => null,
  });
  return {
    ask: async (frame) => {
      const { type, seq, data } = decodeRequest(frame);
      if (type === RequestType.CTR) deviceBytes = Math.max(deviceBytes, imageBytesOf(data));
      answers.clear();
      (transport as LoopbackTransport).deliver(frame);
      for (let turn = 0; turn < TURNS_MAX && !answers.has(seq); turn++) await timers.setImmediate();
      return answers.get(seq);
    },
    stop: async () => {
      await daemon.stop('the trace has ended');
      await logging.close(1000);
    },
  };
}

/** Type names of clustered logs differ from those of local ones by their beginning. */
const CLUSTERED = /\bclustered[-_](?=core|disk)/;

/**
 * Turns a record of a clustered log into that of a local log, which needs no group. Other records are
 * unchanged.
 */
function asLocal(record: TraceRecord): TraceRecord {
  const { dir, frame } = record;
  // Few records have a text.
  if (!Buffer.from(frame.buffer, frame.byteOffset, frame.byteLength).includes('clustered')) return record;
  const localText = (data: Uint8Array): Uint8Array =>
    Buffer.from(Buffer.from(data).toString('latin1').replace(CLUSTERED, ''), 'latin1');
  const target = new Uint8Array(frame.byteLength);
  if (dir === 'from-kernel') {
    const request = decodeRequest(frame);
    if (request.type !== RequestType.CTR) return record;
    const end = encodeRequestInto(target, 0, { ...request, data: localText(request.data) });
    return { ...record, frame: target.subarray(0, end) };
  }
  const reply = decodeReply(frame);
  if (reply.kind === 'ack') return record;
  const end = encodeReplyInto(target, 0, { ...reply, data: localText(reply.data) });
  return { ...record, frame: target.subarray(0, end) };
}

const lineOf = ({ us, dir, frame }: TraceRecord) => ({ us, dir, hex: Buffer.from(frame).toString('hex') });

function compare(
  type: number,
  answer: Uint8Array | undefined,
  wanted: Uint8Array | undefined,
  isClustered: boolean,
): 'same' | 'different' | 'unanswered' | 'notRecorded' {
  if (wanted === undefined) return 'notRecorded';
  if (answer === undefined) return 'unanswered';
  const isSame = meaningOf(type, answer, isClustered) === meaningOf(type, wanted, isClustered);
  return isSame ? 'same' : 'different';
}

/**
 * An answer as it is printed. The progress of recovery is left out: it is only a hint, and clustered logs do
 * not give it.
 */
function meaningOf(type: number, bytes: Uint8Array, isClustered: boolean): string {
  const reply = decodeReply(bytes);
  const isHinted = isClustered && type === RequestType.IS_REMOTE_RECOVERING && reply.kind === 'full';
  return answerText(type, isHinted ? { ...reply, data: reply.data.subarray(0, 8) } : reply);
}

/** The size of the image that the arguments of a CTR need. */
function imageBytesOf(data: Uint8Array): number {
  try {
    const text = Buffer.from(data).toString('latin1').replace(/\0.*$/s, '');
    return imageBytes(parseConstructor(text).regionCount, BLOCK_BYTES);
  } catch {
    // The daemon will refuse it.
    return 0;
  }
}

/** A log device in memory, for a modelled kernel. Writes go to `media`. */
function memoryStore(device: string, media: Uint8Array): OpenedStore {
  const number = /^\d+:\d+$/.test(device) ? device : '1:4';
  const later = (done: (error: Error | null) => void) => setImmediate(() => done(null));
  return {
    store: {
      deviceNumber: number,
      readImage: (image, done) => {
        image.set(media.subarray(0, image.byteLength));
        later(done);
      },
      writeRuns: (image, runs, count, done) => {
        for (let i = 0; i < count; i++) {
          const offset = runs[2 * i] as number;
          media.set(image.subarray(offset, offset + (runs[2 * i + 1] as number)), offset);
        }
        later(done);
      },
      close: () => {},
    },
    legs: { flush: later, invalidate: () => {}, close: () => {} },
    kernelName: number,
    held: null,
    sizeBytes: media.byteLength,
    logicalBlockBytes: 512,
    blockBytes: 512,
  };
}
