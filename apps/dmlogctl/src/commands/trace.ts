import { appendFileSync, writeFileSync } from 'node:fs';
import { arch, release } from 'node:os';
import type { Connection } from '@dmlog/control';
import { ExitCode } from '@dmlog/mirrors';
import { TRACE_FORMAT } from '@dmlog/protocol';
import type { Environment } from '../shell/environment.js';
import { type TracedFrame, TracePrinter } from '../views/trace-printer.js';

export interface TraceFlags {
  readonly type?: readonly string[];
  /** A file in the trace format. */
  readonly write?: string;
  /** Ends after this many requests. */
  readonly count?: number;
}

/**
 * `trace`: prints requests and replies as they pass, or writes them to a file for golden tests and `replay`.
 */
export async function trace(
  connection: Connection,
  log: string | undefined,
  flags: TraceFlags,
  { out, error, signal }: Environment,
): Promise<number> {
  const params = {
    ...(log === undefined ? {} : { log }),
    ...(flags.type === undefined ? {} : { types: flags.type.map((type) => type.toUpperCase()) }),
  };
  const { write } = flags;
  if (write !== undefined) writeFileSync(write, `${JSON.stringify(traceHeader(log))}\n`);
  const printer = new TracePrinter();
  const enough = new AbortController();
  let requests = 0;
  await connection.stream('trace', params, {
    onEvent: (event) => {
      const frame = event as TracedFrame;
      if (frame.dir === 'from-kernel' && flags.count !== undefined && requests++ >= flags.count) return;
      if (write === undefined) out(printer.line(frame));
      else appendFileSync(write, `${JSON.stringify(frame)}\n`);
      // The last request's reply belongs to it.
      if (frame.dir === 'to-kernel' && flags.count !== undefined && requests >= flags.count) enough.abort();
    },
    onDropped: (count) =>
      error(`dmlogctl: ${count} datagrams are missing here: they were not read in time\n`),
    signal: AbortSignal.any([signal, enough.signal]),
  });
  return ExitCode.OK;
}

function traceHeader(log: string | undefined): object {
  return {
    format: TRACE_FORMAT,
    kernel: release(),
    arch: arch(),
    scenario: log ?? 'all logs',
    note: 'recorded by dmlogctl trace',
  };
}
