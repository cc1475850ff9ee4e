/**
 * The control protocol: JSON lines over a unix socket. One request is one line, one response is one line, in
 * the same order.
 *
 *     {"id": 1, "method": "status", "params": {}}
 *     {"id": 1, "result": {…}}          or          {"id": 1, "error": {"code": "ERR_…", "message": "…"}}
 *
 * Some methods go on with events, see `ControlStream`.
 */

import * as z from 'zod';

/** Failures of the control socket. Match on `code`. */
export type ControlErrorCode =
  /** Nothing listens at the path. */
  | 'ERR_CONTROL_NOT_RUNNING'
  /** The caller may not open the socket: it is root's. */
  | 'ERR_CONTROL_FORBIDDEN'
  /** No answer in time. */
  | 'ERR_CONTROL_TIMEOUT'
  /** The peer closed early, or did not speak this protocol. */
  | 'ERR_CONTROL_PROTOCOL'
  /** A live daemon listens at the path already. */
  | 'ERR_CONTROL_IN_USE'
  /** The socket cannot be created: directory, permissions, or another file is at the path. */
  | 'ERR_CONTROL_SOCKET'
  /** Answer: the line is not JSON, or not a request. */
  | 'ERR_CONTROL_BAD_REQUEST'
  /** Answer: the line is longer than LINE_BYTES_MAX. The connection is closed. */
  | 'ERR_CONTROL_LINE_TOO_LONG'
  /** Answer: no log has that uuid, luid or name. */
  | 'ERR_CONTROL_UNKNOWN_LOG'
  /** Answer: what was asked for could not be finished in time. */
  | 'ERR_CONTROL_NOT_DONE'
  /** Answer: no method of that name. */
  | 'ERR_CONTROL_UNKNOWN_METHOD'
  /** Answer: CLIENTS_MAX are connected. The connection is closed. */
  | 'ERR_CONTROL_TOO_MANY_CLIENTS'
  /** Answer: the method failed without a code of its own. The daemon's log has the details. */
  | 'ERR_CONTROL_INTERNAL';

/** The daemon cannot be reached, or has refused a request. */
export class ControlError extends Error {
  override readonly name = 'ControlError';
  /** Stable. An answered error keeps the daemon's code, which may be any. */
  readonly code: ControlErrorCode | (string & {});
  constructor(code: ControlErrorCode | (string & {}), message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** Bytes of one request line at most, its newline not counted. Requests are commands: a few hundred bytes. */
export const LINE_BYTES_MAX = 64 * 1024;
/** Bytes of one response that a client accepts: the status of some ten thousand logs. */
export const RESPONSE_BYTES_MAX = 32 * 1024 * 1024;
/** Connections served at once. The bound guards against clients that never close. */
export const CLIENTS_MAX = 32;
/** The daemon closes a connection that is idle for this long. */
export const CLIENT_IDLE_MS = 60_000;
/** sun_path holds 108 bytes with its NUL, include/uapi/linux/un.h. Node silently truncates a longer path. */
export const SOCKET_PATH_BYTES_MAX = 107;

const Id = z.union([z.string().max(128), z.number().int()]);

export const ControlRequest = z.strictObject({
  id: Id,
  method: z.string().min(1).max(64),
  params: z.unknown().optional(),
});
export type ControlRequest = z.infer<typeof ControlRequest>;

export const ControlResponse = z.union([
  z.strictObject({ id: Id.nullable(), error: z.object({ code: z.string(), message: z.string() }) }),
  z.strictObject({ id: Id, result: z.unknown() }),
]);
export type ControlResponse = z.infer<typeof ControlResponse>;

/** What follows the response to a method that streams. */
export const ControlEvent = z.union([
  z.strictObject({ id: Id, event: z.unknown() }),
  z.strictObject({ id: Id, dropped: z.number().int().min(1) }),
]);
export type ControlEvent = z.infer<typeof ControlEvent>;

/** @throws ControlError where the kernel could not take the path as the address of a unix socket. */
export function checkSocketPath(path: string): void {
  const bytes = Buffer.byteLength(path);
  if (bytes > 0 && bytes <= SOCKET_PATH_BYTES_MAX && !path.includes('\0')) return;
  throw new ControlError(
    'ERR_CONTROL_SOCKET',
    `control socket ${JSON.stringify(path)}: the path has ${bytes} bytes, the kernel allows 1 to ${SOCKET_PATH_BYTES_MAX}; choose a shorter one`,
  );
}

export const TOO_LONG = Symbol('the line exceeds its bound');

/** Cuts a byte stream into lines, with a bound: what is kept never exceeds the longest line. */
export class LineCutter {
  readonly #bytesMax: number;
  #kept: Buffer = Buffer.alloc(0);

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  push(chunk: Buffer): void {
    this.#kept = this.#kept.length === 0 ? chunk : Buffer.concat([this.#kept, chunk]);
  }

  /**
   * The next whole line without its newline; null where more bytes are needed; TOO_LONG where the line
   * exceeds the bound.
   */
  next(): string | null | typeof TOO_LONG {
    const end = this.#kept.indexOf(0x0a);
    if (end > this.#bytesMax || (end < 0 && this.#kept.length > this.#bytesMax)) return TOO_LONG;
    if (end < 0) return null;
    const line = this.#kept.toString('utf8', 0, end);
    this.#kept = this.#kept.subarray(end + 1);
    return line;
  }
}

/** How long a change of a clustered mirror's legs may take: a halt of all nodes, and the steps around it. */
export const LEG_CHANGE_MS_MAX = 75_000;
