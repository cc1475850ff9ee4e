import {
  destination as openDestination,
  type Logger as PinoLogger,
  pino,
  stdSerializers,
  stdTimeFunctions,
} from 'pino';
import { sentenceOf } from './log-sentence.js';

/** The daemon's logger, which is pino's. */
export type Logger = PinoLogger;

export const LOG_LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

/**
 * Bytes of log lines that may wait for a stalled reader: some ten thousand lines. Further lines are dropped
 * and counted.
 */
export const LOG_BACKLOG_BYTES_MAX = 4 << 20;

/** For each logger given to {@link nameMirrors}: the function that finds a mirror's name. */
const namers = new WeakMap<Logger, (uuid: string) => string | null>();

/**
 * Adds the field `mirror` to lines of `logger` that have a uuid. It is the device-mapper name, if `nameOf`
 * knows it.
 */
export function nameMirrors(logger: Logger, nameOf: (uuid: string) => string | null): void {
  namers.set(logger, nameOf);
}

function withMirror(logger: Logger, fields: Record<string, unknown>): Record<string, unknown> {
  const { uuid } = fields;
  if (typeof uuid !== 'string') return fields;
  const mirror = namers.get(logger)?.(uuid) ?? null;
  return mirror === null ? fields : { mirror, ...fields };
}

/** The options of `createLogger`. */
export interface LoggerOptions {
  /** Default `info`. */
  readonly level?: LogLevel;
  /** Name of the program in every line. */
  readonly name: string;
  /** Sentences for a terminal instead of JSON for a program. */
  readonly isForPeople?: boolean;
  /** File descriptor to write to. Default 2, standard error; any other is closed by `close`. */
  readonly fd?: number;
}

/** A logger and the means to close its output. */
export interface Logging {
  readonly logger: Logger;
  /** Lines dropped because the reader was too slow. */
  droppedLines(): number;
  /**
   * Writes the buffered lines, for at most `timeoutMs`, and releases the descriptor. Later lines are lost.
   */
  close(timeoutMs: number): Promise<void>;
  /** Releases the descriptor at once. Buffered lines are lost. */
  abandon(): void;
}

/**
 * A pino logger: JSON lines on standard error, where systemd or a shell takes them.
 *
 * Asynchronous on purpose. The reader of standard error may be journald, and its journal may be on the very
 * mirror that waits for this daemon's answer. A synchronous write would then wait for itself, for ever, and
 * every mirror of the machine with it. So lines go out by a thread of the pool. If they back up, memory stays
 * bounded ({@link LOG_BACKLOG_BYTES_MAX}) and lines are dropped, which is the lesser evil. The price: lines
 * of the last moment are lost when the process is killed. `close` bounds the wait at an orderly end, and then
 * destroys the destination, because pino would otherwise write the rest synchronously at exit.
 */
export function createLogger(options: LoggerOptions): Logging {
  const destination = openDestination({
    dest: options.fd ?? 2,
    sync: false,
    maxLength: LOG_BACKLOG_BYTES_MAX,
  });
  let dropped = 0;
  destination.on('drop', () => {
    dropped++;
  });
  // A reader that went away must not end the daemon: mirrors matter more than their log lines.
  destination.on('error', () => {});
  const logger: Logger = pino(
    {
      name: options.name,
      level: options.level ?? 'info',
      timestamp: stdTimeFunctions.isoTime,
      formatters: {
        level: (label) => ({ level: label }),
        log: (fields) => withMirror(logger, fields),
      },
      // The result of `errorForLog` is no Error, and passes unchanged.
      serializers: {
        err: (error: unknown) => (error instanceof Error ? stdSerializers.err(error) : error),
      },
    },
    options.isForPeople === true
      ? { write: (line: string) => void destination.write(sentenceOf(line)) }
      : destination,
  );
  return {
    logger,
    droppedLines: () => dropped,
    abandon: () => destination.destroy(),
    close: (timeoutMs) =>
      new Promise((resolve) => {
        const finish = (): void => {
          clearTimeout(timer);
          destination.destroy();
          resolve();
        };
        const timer = setTimeout(finish, timeoutMs);
        destination.once('close', finish);
        // Not `flush`: without a minimum buffer length it calls back before the lines are out. `end` writes
        // all lines, then closes.
        destination.end();
      }),
  };
}
