import { CoreLog, type DirtyLog, DiskLog, type Effects } from '@dmlog/log';
import { type FrameView, RequestType } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import type { ImageStore, Legs } from '../devices/opened-store.js';
import type { MemoryLegs } from '../local-failover/memory-legs.js';
import type { ServedLegs } from '../local-failover/served-legs.js';
import type { SurvivorProbe } from '../local-failover/survivor-check.js';
import type { LateAnswers, Served } from '../requests/served.js';
import type { CopierParts } from '../resync/copier.js';
import { LastCopy } from '../resync/last-copy.js';
import { WriteDrain } from '../resync/write-drain.js';
import { FailedFlushes } from './failed-flushes.js';
import { HeldTableQueries } from './held-table-queries.js';
import { ReconnectedTable } from './reconnected-table.js';
import { UnloggedStart } from './unlogged-start.js';
import { WriteRetry } from './write-retry.js';

interface GuardedLog extends LateAnswers {
  readonly uuid: string;
  readonly log: DirtyLog;
  readonly mirror: ServedLegs;
  readonly store: ImageStore | null;
  readonly legs: Legs | null;
  readonly memory: MemoryLegs | null;
  readonly copies: CopierParts | undefined;
  readonly probe: SurvivorProbe | undefined;
  readonly otherTables: () => readonly Served[];
  /** Runs a step of the log, and performs its effects. */
  readonly step: <Result>(change: (effects: Effects) => Result) => Result;
  /** See `WriteRetryInit`. */
  readonly write: () => boolean;
  readonly isWriting: () => boolean;
  readonly earlierWrites: (legs: Legs) => Promise<void>;
  /** The kernel has reported a failed copy as done. */
  readonly onHiddenFailure: () => void;
  readonly logger: Logger;
}

/** The parts of a local table that put a request off until the devices are ready for its answer. Null: not needed. */
export class RequestGuards {
  readonly held: HeldTableQueries | null = null;
  readonly reconnect: ReconnectedTable | null = null;
  readonly retry: WriteRetry | null = null;
  readonly failedFlushes: FailedFlushes | null = null;
  readonly unlogged: UnloggedStart | null = null;
  readonly drain: WriteDrain | null;
  readonly lastCopy: LastCopy | null;

  constructor(table: GuardedLog) {
    const { log: disk, mirror, copies } = table;
    const { labelled, facts, failover } = mirror;
    this.drain = drainOf(table);
    this.lastCopy = lastCopyOf(table);
    if (!(disk instanceof DiskLog)) return;
    if (labelled !== undefined) {
      const { deviceStatus } = disk.summary();
      const isLone = (): boolean => labelled.afterFailedFlush === 'fails';
      this.retry = new WriteRetry({ disk, isLone, hasFailed: deviceStatus === 'D', ...table });
      this.failedFlushes = new FailedFlushes({ disk, labelled, ...table });
    } else {
      const hidesFailures = (): boolean => table.legs?.hidesFailures?.() === true;
      const write = (): void => void (table.isWriting() || table.write());
      this.unlogged = new UnloggedStart({ disk, hidesFailures, write });
    }
    if (!mirror.isManaged || copies === undefined) return;
    this.held = new HeldTableQueries({
      disk,
      labelled,
      facts,
      hasFailover: failover !== null,
      ...table,
      copies,
    });
    if (disk.hasLostState) this.reconnect = new ReconnectedTable({ disk, labelled, failover, ...table });
  }

  /** See `Served`. */
  get awaitsRepair(): boolean {
    return [this.held, this.retry, this.failedFlushes].some((guard) => guard?.isWaiting === true);
  }

  /** True: the request is answered by `effects`, and the log must not see it. */
  takes(view: FrameView, port: number, effects: Effects): boolean {
    if (this.retry?.takes(view, port, effects) === true) return true;
    if (this.held?.takes(view, port) !== true) return this.reconnect?.takes(view, port, effects) === true;
    effects.later();
    return true;
  }

  /** The log has served a request; its answer may have to wait. */
  served(view: FrameView, port: number, effects: Effects): void {
    if (view.type === RequestType.GET_RESYNC_WORK) this.drain?.offers(view.seq, port, effects);
    this.retry?.served(view, port, effects);
    this.unlogged?.served(view, effects);
    this.failedFlushes?.served(view, port, effects);
  }
}

function drainOf(table: GuardedLog): WriteDrain | null {
  const { log, legs, copies } = table;
  if (copies?.traffic === undefined) return null;
  const holdsWrites = (): boolean =>
    log instanceof DiskLog && log.hasFailedFlush && legs?.hidesFailures?.() !== true;
  return new WriteDrain({ traffic: copies.traffic, replyWork: copies.replyWork, holdsWrites, ...table });
}

function lastCopyOf(table: GuardedLog): LastCopy | null {
  const { log, legs, mirror, earlierWrites, onHiddenFailure } = table;
  const hidesFailedLeg = table.copies?.hidesFailedLeg;
  if (hidesFailedLeg === undefined || !(log instanceof CoreLog)) return null;
  return new LastCopy({
    hidesFailedLeg: async (uuid) => {
      if (legs?.hidesFailures?.() === true) await earlierWrites(legs);
      return hidesFailedLeg(uuid);
    },
    mayHideFailures: () => mirror.acknowledgesFailed,
    onFailed: onHiddenFailure,
    ...table,
    log,
  });
}
