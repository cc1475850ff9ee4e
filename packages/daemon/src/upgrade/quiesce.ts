import { monotonicMs, waitUntil } from '@dmlog/base';
import type { SocketHandOver } from '@dmlog/connector';
import type { LogRegistry } from '@dmlog/log';
import { poolIsBusy } from '../base/end-process.js';
import type { Ticker } from '../base/ticker.js';
import { holdCopies, isFlushing, isWriting, legsAnswer } from '../logs/pending-io.js';
import type { OwedRequests } from '../requests/owed-requests.js';
import type { Served } from '../requests/served.js';
import type { PriorityBoost } from './priority-boost.js';
import type { DaemonHandOver, PreviousDaemon } from './running-daemon.js';

/** How long requests wait for writes to end, before this daemon serves on and tries again later. */
const PAUSE_MS_MAX = 100;

export interface QuiesceInit {
  readonly socket: SocketHandOver;
  readonly logs: LogRegistry<Served>;
  readonly owed: OwedRequests;
  readonly ticker: Ticker;
  readonly readPaths: { readonly isBusy: boolean };
  readonly haste: PriorityBoost | undefined;
  /** The daemon is stopping, so it hands nothing over. */
  readonly isStopping: () => boolean;
  /** Resolves when this process is out of all groups. */
  readonly leaveGroups: () => Promise<void>;
  readonly release: DaemonHandOver['release'];
}

/** Gives the place of a daemon that serves to another process. */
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
    const { socket, logs, owed, ticker, readPaths, haste, isStopping } = this.#init;
    if (isStopping()) return null;
    // Requests are answered meanwhile.
    const haveLegsAnswered = await legsAnswer(logs);
    if (isStopping()) return null;
    ticker.pause();
    haste?.begin();
    const pausedAtMs = monotonicMs();
    socket.pause();
    // The end of a write may have begun another flush.
    const isBusy = () => isWriting(logs) || readPaths.isBusy || (haveLegsAnswered && isFlushing(logs));
    await waitUntil(() => owed.count <= 0 && !isBusy(), PAUSE_MS_MAX);
    // A write of this process must not reach the device after one of the next. A missing answer does no harm,
    // as the kernel is asked to repeat its request. But a CTR that waits for a device counts as a write: both
    // processes would make the log.
    if (isBusy() || (owed.count > 0 && poolIsBusy()) || isStopping()) return null;
    let isOwing = owed.count !== 0;
    for (const [, served] of logs.entries()) {
      // Nothing is written here from now on, whatever a flush or a group brings about.
      served.pause();
      isOwing ||= served.owes === true;
    }
    return { owed: isOwing, pausedAtMs };
  }

  resume(): void {
    const { socket, logs, ticker, haste, isStopping } = this.#init;
    if (isStopping()) return;
    haste?.end();
    for (const [, served] of logs.entries()) served.resume();
    holdCopies(logs, false);
    socket.resume();
    ticker.resume();
  }

  async letGo(): Promise<void> {
    try {
      await this.#init.leaveGroups();
    } finally {
      this.#init.haste?.end();
    }
  }
}
