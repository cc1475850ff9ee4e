import { sleep } from '@dmlog/base';
import { Errno } from '@dmlog/protocol';
import { awaitLegWrites, mayHoldWrite } from '../devices/earlier-writes.js';
import type { Legs } from '../devices/opened-store.js';
import type { LateAnswers } from '../requests/served.js';
import type { LegCheck } from './event-poll.js';

/** A work queue raises the event of a failed leg (dm-raid1.c, fail_mirror). On a busy processor that takes time. */
const EVENT_LAG_MS = 100;

/** The thread pool may be busy with a dead disk, and the failover's query of the letters waits for this check. */
const FIRST_CHECK_MS_MAX = 200;

/** Without a sign of a failure the answer waits for a busy machine. The kernel repeats a request after 15 s. */
const SECOND_CHECK_MS_MAX = 10_000;

interface GuardedTable extends LateAnswers {
  readonly regionCount: number;
  /** Absent: the legs' writes cannot be counted. */
  readonly writeCounters?: Legs['writeCounters'] | undefined;
  /** The regions in sync. Null: the log has to see the request itself. */
  readonly count: () => number | null;
  /** The kernel's worker has not received a full count yet. */
  readonly awaitsFullCount: () => boolean;
  /** Looks for failed legs. Null: the legs are not watched. */
  readonly check: (msMax: number) => Promise<LegCheck> | null;
  readonly mayHaveFailedLeg: () => boolean;
  /** A suspend requeues the writes that the mirror would hold, even before its PRESUSPEND arrives. */
  readonly mayBeSuspending?: (() => boolean) | undefined;
  /** Called before a count is sent. */
  readonly onCount: (count: number) => void;
}

/**
 * Guards the answer that all regions are in sync. After a failed fsync the kernel asks for the count. If it is full,
 * the kernel forgets which leg has failed, and goes on to write the first leg alone (dm-raid1.c, reset_ms_flags). So
 * a full count waits for a check, and is one short while a leg may have failed.
 */
export class CountGuard {
  /** The kernel may have written or copied before it got a full count. An earlier daemon may have let it. */
  #hasResynced: boolean;
  readonly #table: GuardedTable;

  /** `isInherited`: the table may have been in use before this process. */
  constructor(table: GuardedTable, isInherited: boolean) {
    this.#table = table;
    this.#hasResynced = isInherited;
  }

  /** The next full count ends a resync. */
  get endsResync(): boolean {
    return this.#hasResynced && this.#table.awaitsFullCount();
  }

  /** This process sees the table's first RESUME. */
  begins(): void {
    this.#hasResynced = false;
  }

  /** Call it for each GET_SYNC_COUNT. */
  observe(isFull: boolean): void {
    this.#hasResynced ||= !isFull;
  }

  /** For a GET_SYNC_COUNT to a log that is in sync. True: it is answered from here. */
  takes(seq: number, port: number): boolean {
    const checking = this.#check();
    void checking?.then(async (first) => {
      if (first === 'failed') return this.#answer(seq, port, first);
      this.#answer(seq, port, this.#mayMissEvent ? await this.#checkAgain(first) : 'done');
    });
    return checking !== null;
  }

  /** An fsync that is under way at the end of a resync may fail just before the kernel erases the letters. */
  #check(): Promise<LegCheck> | null {
    const { check, writeCounters } = this.#table;
    if (!this.endsResync || writeCounters === undefined) return check(FIRST_CHECK_MS_MAX);
    return awaitLegWrites(writeCounters).then(() => check(FIRST_CHECK_MS_MAX) ?? 'done');
  }

  /** Before its first count, the kernel has written nothing to a table that begins in sync. */
  get #mayMissEvent(): boolean {
    const { awaitsFullCount, mayHaveFailedLeg } = this.#table;
    return (this.#hasResynced || !awaitsFullCount()) && !mayHaveFailedLeg();
  }

  /** The request may have overtaken the event of the failure that caused it. */
  async #checkAgain(first: LegCheck): Promise<LegCheck> {
    const { check, writeCounters, mayBeSuspending } = this.#table;
    const mayRequeue = mayBeSuspending?.() === true;
    if (mayRequeue) await sleep(EVENT_LAG_MS);
    const mayHold =
      mayRequeue || (writeCounters !== undefined && (await mayHoldWrite(writeCounters, EVENT_LAG_MS)));
    return mayHold || first === 'late' ? ((await check(SECOND_CHECK_MS_MAX)) ?? 'done') : first;
  }

  #answer(seq: number, port: number, check: LegCheck): void {
    const { regionCount, isServed, whenServed, reply, replyCount, mayHaveFailedLeg, onCount } = this.#table;
    const inSync = isServed() ? this.#table.count() : null;
    // After a short count an idle kernel would never ask again, nor raise the event that `dmsetup wait` waits for.
    const isUndecided = check === 'late' && this.#table.awaitsFullCount() && !mayHaveFailedLeg();
    if (inSync === null || isUndecided) return whenServed(() => reply(seq, port, Errno.EAGAIN));
    const count = check === 'done' && !mayHaveFailedLeg() ? inSync : Math.min(inSync, regionCount - 1);
    onCount(count);
    replyCount(seq, port, count);
  }
}
