/**
 * How one daemon hands over to the next while requests wait in the open socket. The daemon that serves
 * starts the next one (SIGHUP, `systemctl reload`), which inherits the socket as a descriptor and a channel
 * to talk:
 *
 * | from | step       | what holds when it is sent                                                    |
 * |------|------------|-------------------------------------------------------------------------------|
 * | new  | `ready`    | Code and configuration are loaded, log devices open, corosync connected.      |
 * |      |            | The socket is adopted, but not read.                                          |
 * | old  | `yours`    | The old daemon reads no more. Its log writes have ended, and none begins.     |
 * |      |            | `owed`: answers are missing.                                                  |
 * | old  | `refused`  | A device is too slow for that. The old daemon serves on; the new daemon ends. |
 * | new  | `taken`    | The new daemon is alive, and accepts the offer by its number.                 |
 * |      |            | If that comes too late, the old daemon serves and offers again.               |
 * | old  | `released` | The new daemon owns logs and socket. It finds the logs and reads.             |
 * | new  | (closes    | The new daemon answers, and has joined its groups.                            |
 * |      | channel)   | The old daemon frees control socket and lock, and ends.                       |
 *
 * Requests wait from `yours` until the new daemon reads. All work that can be done earlier or later stays out
 * of that gap.
 *
 * Either daemon may die at any step. Then the other daemon serves, or the same remains as after kill -9: the
 * state of all logs, and a socket where a service manager keeps it.
 */
import * as z from 'zod';

/** In the environment of the next daemon: the number of the descriptor that it inherits. */
export const SUCCESSOR_VARIABLE = 'DMLOG_SUCCESSOR';
/** Also in that environment: the runtime directory of the old daemon. */
export const RUNTIME_DIR_VARIABLE = 'DMLOG_SUCCESSOR_RUNTIME_DIR';
/** The first descriptor after standard error. */
export const SUCCESSOR_DESCRIPTOR = 3;

export const HandOverMessage = z.object({
  dmlog: z.enum(['ready', 'yours', 'refused', 'taken', 'released']),
  /** With `yours` and `taken`: which offer. One that is answered too late does not count. */
  offer: z.number().int().optional(),
  /** With `yours`: see `PreviousDaemon`. */
  owed: z.boolean().optional(),
  pausedAtMs: z.number().nullable().optional(),
  /** With `refused`. */
  reason: z.string().optional(),
});
export type HandOverMessage = z.infer<typeof HandOverMessage>;
export type HandOverStep = HandOverMessage['dmlog'];

/** One end of the channel: a child process, or `process` in the child. */
export interface HandOverChannel {
  readonly connected?: boolean;
  send?(
    message: HandOverMessage,
    handle: undefined,
    options: undefined,
    done: (error: Error | null) => void,
  ): boolean;
  on(event: 'message', listener: (message: unknown) => void): unknown;
  on(event: 'disconnect', listener: () => void): unknown;
  off(event: 'message' | 'disconnect', listener: (message: unknown) => void): unknown;
  disconnect?(): void;
}

/** The messages of a hand-over as a sequence of steps. Steps that arrive early are queued. */
export class HandOverSession {
  readonly #channel: HandOverChannel;
  readonly #received: (HandOverMessage | null)[] = [];
  readonly #onMessage = (message: unknown): void => {
    const parsed = HandOverMessage.safeParse(message);
    if (parsed.success) this.#push(parsed.data);
  };
  readonly #onEnd = (): void => this.#push(null);
  #wanted: ((message: HandOverMessage | null) => void) | null = null;

  constructor(channel: HandOverChannel) {
    this.#channel = channel;
    channel.on('message', this.#onMessage);
    channel.on('disconnect', this.#onEnd);
  }

  /**
   * The other daemon's next step. Null if the channel has ended, or after `milliseconds`. Do not call again
   * before the step has come.
   */
  next(milliseconds?: number): Promise<HandOverMessage | null> {
    const received = this.#received.shift();
    if (received !== undefined) return Promise.resolve(received);
    return new Promise((resolve) => {
      let timer: NodeJS.Timeout | undefined;
      const settle = (message: HandOverMessage | null): void => {
        clearTimeout(timer);
        this.#wanted = null;
        resolve(message);
      };
      this.#wanted = settle;
      if (milliseconds !== undefined) timer = setTimeout(() => settle(null), milliseconds);
    });
  }

  /** Resolves when the message is on its way. If the other daemon is gone, `next` reports that. */
  send(message: HandOverMessage): Promise<void> {
    return new Promise((resolve) => {
      if (this.#channel.connected !== true || this.#channel.send === undefined) resolve();
      else this.#channel.send(message, undefined, undefined, () => resolve());
    });
  }

  end(): void {
    this.#channel.off('message', this.#onMessage);
    this.#channel.off('disconnect', this.#onEnd);
    if (this.#channel.connected === true) this.#channel.disconnect?.();
  }

  #push(message: HandOverMessage | null): void {
    if (this.#wanted !== null) this.#wanted(message);
    else this.#received.push(message);
  }
}
