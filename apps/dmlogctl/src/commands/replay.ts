import { type LoopbackTransport, loopbackTransport } from '@dmlog/connector';
import { createLogger, loadConfig, readTextFile, serve } from '@dmlog/daemon';
import { imageBytes, parseConstructor } from '@dmlog/log';
import {
  decodeReply,
  decodeRequest,
  encodeReplyInto,
  encodeRequestInto,
  parseTrace,
  RequestType,
  type Trace,
  type TraceRecord,
} from '@dmlog/protocol';
import type { Environment } from '../environment.js';
import { CommandFailure, ExitCode } from '../exit-codes.js';
import { memoryStore } from '../memory-store.js';
import { answerText, TracePrinter } from './trace-printer.js';

/** Turns of the event loop that an answer may take: everything is in memory. */
const TURNS_MAX = 1000;

function readTrace(file: string): Trace {
  try {
    return parseTrace(readTextFile(file));
  } catch (cause) {
    if ((cause as { code?: unknown }).code !== 'ERR_TRACE') throw cause;
    throw new CommandFailure(
      ExitCode.DATA,
      `${file} is no trace (dmlogctl trace --write makes one): ${(cause as Error).message}`,
      { cause },
    );
  }
}

/**
 * `replay`: sends the recorded requests to a fresh daemon whose log device is in memory. Compares its answers
 * with the recorded answers.
 */
export async function replay(
  file: string,
  { verbose }: { verbose?: boolean },
  { out }: Environment,
): Promise<number> {
  const { header, records: found } = readTrace(file);
  const records = found.map(asLocal);
  const isClustered = records.some((record, i) => record !== found[i]);
  if (isClustered)
    out(
      'clustered logs are asked as logs of one node (core, disk): answers that depend on the group or on other nodes differ\n',
    );
  const begun = inUseBefore(records);
  if (begun.size > 0) {
    out(
      `in use before the recording began, so that nobody can tell how they were: ${[...begun].join(', ')}. Record a mirror from its creation on: start dmlogctl trace first\n`,
    );
  }
  const recorded = new Map(
    records.filter(({ dir }) => dir === 'to-kernel').map(({ frame }) => [seqOfReply(frame), frame]),
  );
  const answers = new Map<number, Uint8Array>();
  let transport: LoopbackTransport | undefined;
  const logging = createLogger({ name: 'replay', level: 'silent' });
  const daemon = await serve(loadConfig({ flags: { logLevel: 'silent', lazyClearMs: 0 } }), logging.logger, {
    openTransport: (options) => {
      transport = loopbackTransport({
        ...options,
        onReply: (bytes) => void answers.set(seqOfReply(bytes), bytes),
      });
      return transport;
    },
    openState: () => null,
    openStore: async (device) => memoryStore(device, new Uint8Array(recordedImageBytes(records))),
    findName: async () => null,
  });
  const printer = new TracePrinter();
  const totals = { requests: 0, same: 0, different: 0, unanswered: 0, notRecorded: 0 };
  const firstSeqs = new Set<number>();
  for (const record of records) {
    if (record.dir !== 'from-kernel' || begun.has(decodeRequest(record.frame).uuid)) continue;
    const seq = sequenceOf(record.frame);
    firstSeqs.add(seq);
    totals.requests++;
    (transport as LoopbackTransport).deliver(record.frame);
    for (let turn = 0; turn < TURNS_MAX && !answers.has(seq); turn++)
      await new Promise((resolve) => setImmediate(resolve));
    const [answer, wanted] = [answers.get(seq), recorded.get(seq)];
    const { type } = decodeRequest(record.frame);
    const verdict = compare(type, answer, wanted, isClustered);
    totals[verdict]++;
    if (verbose === true || verdict === 'different' || verdict === 'unanswered') {
      out(printer.line(lineOf(record)));
      if (answer !== undefined)
        out(printer.line({ us: record.us, dir: 'to-kernel', hex: Buffer.from(answer).toString('hex') }));
      if (wanted !== undefined && verdict !== 'same')
        out(`     recorded: ${answerText(type, decodeReply(wanted))}\n`);
    }
  }
  await daemon.stop('the trace has ended');
  await logging.close(1000);
  out(
    `${header.scenario}: ${totals.requests} requests, ${totals.same} answered as recorded, ${totals.different} otherwise, ${totals.unanswered} not, ${totals.notRecorded} without a recorded answer\n`,
  );
  if (totals.requests === 0 && begun.size > 0) return ExitCode.DATA;
  return totals.different + totals.unanswered === 0 ? ExitCode.OK : ExitCode.FOUND;
}

/** ESRCH: the daemon had no such log. */
const UNKNOWN_LOG = 3;

/** Uuids of the logs that answered requests before any was seen that made them. */
function inUseBefore(records: readonly TraceRecord[]): Set<string> {
  const made = new Set<string>();
  const asked = new Map<number, string>();
  const begun = new Set<string>();
  for (const { dir, frame } of records) {
    if (dir === 'from-kernel') {
      const { type, uuid } = decodeRequest(frame);
      if (type === RequestType.CTR) made.add(uuid);
      else if (!made.has(uuid)) asked.set(sequenceOf(frame), uuid);
      continue;
    }
    const uuid = asked.get(seqOfReply(frame));
    const reply = decodeReply(frame);
    const errno = reply.kind === 'ack' ? reply.errno : -reply.error;
    if (uuid !== undefined && errno !== UNKNOWN_LOG) begun.add(uuid);
  }
  return begun;
}

/** Type names of clustered logs differ from those of local ones by their beginning. */
const CLUSTERED = /\bclustered[-_](?=core|disk)/;

/** A record of a clustered log as that of a local one, which needs no group; any other one as it is. */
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

const word = (bytes: Uint8Array, at: number): number =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getUint32(at, true);
const isAck = (bytes: Uint8Array): boolean => (word(bytes, 32) & 0xffff) === 0;
const sequenceOf = (bytes: Uint8Array): number => word(bytes, 184);
const seqOfReply = (bytes: Uint8Array): number => (isAck(bytes) ? word(bytes, 24) : sequenceOf(bytes));

/**
 * An answer as it is printed. The progress of recovery is left out: it is only a hint, and clustered logs do
 * not give it.
 */
function meaningOf(type: number, bytes: Uint8Array, isClustered: boolean): string {
  const reply = decodeReply(bytes);
  const isHinted = isClustered && type === RequestType.IS_REMOTE_RECOVERING && reply.kind === 'full';
  return answerText(type, isHinted ? { ...reply, data: reply.data.subarray(0, 8) } : reply);
}

/** What the largest log of the trace needs. */
function recordedImageBytes(records: readonly TraceRecord[]): number {
  const sizes = records.flatMap(({ dir, frame }) => {
    if (dir !== 'from-kernel') return [];
    const { type, data } = decodeRequest(frame);
    if (type !== RequestType.CTR) return [];
    try {
      return [
        imageBytes(
          parseConstructor(Buffer.from(data).toString('latin1').replace(/\0.*$/s, '')).regionCount,
          4096,
        ),
      ];
    } catch {
      // It is to be refused.
      return [];
    }
  });
  return Math.max(4096, ...sizes);
}
