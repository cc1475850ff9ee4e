import { readTextLines } from '@dmlog/base';
import { CommandFailure, ExitCode } from '@dmlog/mirrors';
import {
  decodeReply,
  decodeRequest,
  TraceError,
  type TraceHeader,
  TraceParser,
  type TraceRecord,
} from '@dmlog/protocol';

/** The largest datagram has 64 KiB, and a byte takes two digits. */
const LINE_LENGTH_MAX = 256 << 10;

/** A trace in a file or a pipe. It is read line by line, so it may have any length. */
export class TraceFile {
  readonly #path: string;
  readonly #parser = new TraceParser();

  constructor(path: string) {
    this.#path = path;
  }

  /** Known once {@link records} has given a record, or has ended. */
  get header(): TraceHeader {
    return this.#parser.header();
  }

  /**
   * Records whose frames can be decoded. @throws CommandFailure `DATA` at the first line that is not a
   * record.
   */
  async *records(signal: AbortSignal): AsyncGenerator<TraceRecord> {
    let number = 0;
    try {
      for await (const line of readTextLines(this.#path, LINE_LENGTH_MAX)) {
        if (signal.aborted)
          throw new CommandFailure(ExitCode.NOT_DONE, `interrupted at line ${number} of ${this.#path}`);
        const record = this.#parser.parse(line, ++number);
        if (record !== null) yield checked(record, number);
      }
      this.#parser.header();
    } catch (cause) {
      const { code, message } = cause as NodeJS.ErrnoException;
      if (code !== 'ERR_TRACE' && code !== 'ERR_FILE_LIMIT') throw cause;
      const advice = `${this.#path} is not a trace (dmlogctl trace --write makes one)`;
      throw new CommandFailure(ExitCode.DATA, `${advice}: ${message}`, { cause });
    }
  }
}

function checked(record: TraceRecord, line: number): TraceRecord {
  try {
    (record.dir === 'from-kernel' ? decodeRequest : decodeReply)(record.frame);
    return record;
  } catch (cause) {
    throw new TraceError(line, (cause as Error).message, { cause });
  }
}
