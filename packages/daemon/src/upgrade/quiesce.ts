import { monotonicMs, waitUntil } from '@dmlog/base';
import type { SocketHandOver } from '@dmlog/connector';
import type { LogRegistry } from '@dmlog/log';
import { poolIsBusy } from '../base/end-process.js';
import type { Ticker } from '../base/ticker.js';
import { drainLegIo, holdCopies, isFlushing, isWriting } from '../logs/pending-io.js';
import type { PendingRequests } from '../requests/pending-requests.js';
import type { Served } from '../requests/served.js';
import type { PriorityBoost } from './priority-boost.js';
import type { DaemonHandOver, PreviousDaemon } from './running-daemon.js';

/** How long requests wait for writes to end, before this daemon serves on and tries again later. */
const PAUSE_MS_MAX = 100;

export interface QuiesceInit {
  readonly socket: SocketHandOver;
  readonly logs: LogRegistry<Served>;
  readonly pending: PendingRequests;
  readonly ticker: Ticker;
  readonly readPaths: { readonly isBusy: boolean };
  readonly tableChanges: { readonly isBusy: boolean } | null;
  /** Not empty while a bad sector is being rewritten. */
  readonly holds: { readonly isEmpty: boolean };
  readonly boost: PriorityBoost | undefined;
  /** The daemon is stopping, so it hands nothing over. */
  readonly isStopping: () => boolean;
  /** See `ClusterService`. */
  readonly hasLastWrites: () => boolean;
  /** Resolves when this process is out of all groups. */
  readonly leaveGroups: () => Promise<void>;
  readonly release: DaemonHandOver['release'];
}

/** Pauses a serving daemon, so that another process can take over. */
export class Quiesce implements DaemonHandOver {
  readonly descriptor: number;
  readonly release: DaemonHandOver['release'];
  readonly #init: QuiesceInit;

  constructor(init: QuiesceInit) {
    this.#init = init;
    this.descriptor = init.socket.descriptor;
    this.release = init.release;
  }

  async pause(): Promise<PreviousDaemon | null> {
    const { socket, logs, pending, ticker, readPaths, holds, boost, isStopping, hasLastWrites } = this.#init;
    if (isStopping()) return null;
    // Requests are answered meanwhile.
    const isLegIoDrained = await drainLegIo(logs);
    if (isStopping()) return null;
    ticker.pause();
    boost?.begin();
    const pausedAtMs = monotonicMs();
    socket.pause();
    // The end of a write may have begun another flush.
    const isBusy = () =>
      isWriting(logs) ||
      hasLastWrites() ||
      readPaths.isBusy ||
      this.#init.tableChanges?.isBusy === true ||
      !holds.isEmpty ||
      (isLegIoDrained && isFlushing(logs));
    await waitUntil(() => pending.count <= 0 && !isBusy(), PAUSE_MS_MAX);
    // A write of this process must not reach the device after one of the next. A missing answer does no harm,
    // as the kernel is asked to repeat its request. But a CTR that waits for a device counts as a write: both
    // processes would make the log.
    if (isBusy() || (pending.count > 0 && poolIsBusy()) || isStopping()) return null;
    let hasPending = pending.count !== 0;
    for (const [, served] of logs.entries()) {
      // This process writes nothing from now on, even if a flush ends or a group sends a message.
      served.pause();
      hasPending ||= served.owes === true;
    }
    return { owed: hasPending, pausedAtMs };
  }

  resume(): void {
    const { socket, logs, ticker, boost, isStopping } = this.#init;
    if (isStopping()) return;
    boost?.end();
    for (const [, served] of logs.entries()) served.resume();
    holdCopies(logs, false);
    socket.resume();
    ticker.resume();
  }

  async letGo(): Promise<void> {
    try {
      await this.#init.leaveGroups();
    } finally {
      this.#init.boost?.end();
    }
  }
}
