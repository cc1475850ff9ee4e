import type { DaemonStatus } from '@dmlog/control';
import type { DaemonAdmin } from '../admin/daemon-admin.js';
import type { Logger } from '../base/logging.js';
import type { DaemonConfig } from '../config/schema.js';
import type { PriorityBoost } from './priority-boost.js';

/** A daemon that answers the kernel. */
export interface RunningDaemon {
  /** A snapshot; allocates, so not for the hot path. */
  status(): DaemonStatus;
  /** What operators may inspect and change. A daemon without it can only be asked for its status. */
  readonly operable?: DaemonAdmin;
  /** Resolves with the exit code when the daemon has ended, whether it was asked to or not. Never rejects. */
  readonly closed: Promise<number>;
  /**
   * Ends the daemon, and logs which mirrors now wait for the next one. Resolves when it has ended. Safe to
   * call twice.
   */
  stop(reason: string): Promise<void>;
  /**
   * For a successor: resolves when no request waits for a group, after a second at most. Work that takes time
   * should wait for this. Never rejects.
   */
  readonly joined?: Promise<void>;
  /** Null if the transport cannot pass its socket to another process. */
  readonly handOver: DaemonHandOver | null;
}

/** A daemon's side of a hand-over: see protocol.ts. */
export interface DaemonHandOver {
  /** The connector socket. */
  readonly descriptor: number;
  /**
   * Waits for flushes of legs, then stops reading requests and waits for writes to log devices. No I/O begins
   * after that. `owed` in the result: some requests were read and not answered. Null if a device takes too
   * long: call `resume` then.
   */
  pause(): Promise<PreviousDaemon | null>;
  /** Serves again. Nothing is lost meanwhile. */
  resume(): void;
  /**
   * Gives up the logs for good, and resolves when another process may serve them. Call it only after `pause`.
   */
  letGo(): Promise<void>;
  /**
   * Does the rest after {@link letGo}: closes devices and socket, and ends. The next daemon does not wait for
   * this. `abandoned`: the next daemon died, so the exit code must have a service manager start another.
   */
  release(abandoned?: boolean): Promise<void>;
}

/** What a daemon passes to its successor. */
export interface PreviousDaemon {
  /** Requests were read and not answered. */
  readonly owed: boolean;
  /**
   * When it stopped reading requests, in milliseconds of CLOCK_MONOTONIC, which all processes share. Null: it
   * died before it could report that.
   */
  readonly pausedAtMs: number | null;
}

/**
 * How a daemon starts: anew, with a socket that the last one left, or as the successor of one that serves.
 */
export interface ServeStart {
  /** The socket; null: open one. */
  readonly descriptor: number | null;
  /** Called if the socket cannot be used, and a new one is opened instead. Absent: the start fails then. */
  readonly onUnusable?: (error: unknown) => void;
  /**
   * Asks the old daemon to hand over. Resolves when this process may touch the logs. To be called when all
   * preparations are done.
   */
  readonly takeOver?: () => Promise<PreviousDaemon>;
  /** Called as soon as requests are answered, those of clustered logs too (after a second at most). */
  readonly onServing?: () => void;
  /** Raises the priority during the hand-over. Absent: the priority stays as it is. */
  readonly priorityBoost?: PriorityBoost;
  /** @deprecated Use {@link priorityBoost}. */
  readonly haste?: PriorityBoost;
}

/**
 * Starts to answer the kernel. Resolves only once requests can be answered; rejects with an error that has a
 * `code` where that cannot be. Does not open the control socket, handle signals or lock anything: `runDaemon`
 * does.
 */
export type Serve = (config: DaemonConfig, logger: Logger, start?: ServeStart) => Promise<RunningDaemon>;
