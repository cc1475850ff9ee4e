import { type DirtyLog, type Effects, ReplyKind } from '@dmlog/log';
import type { Legs } from '../devices/opened-store.js';
import { CountGuard } from '../leg-health/count-guard.js';
import type { LateAnswers } from '../requests/served.js';
import type { LegStatusWatch } from './leg-status-watch.js';

interface SyncCountInit extends LateAnswers {
  readonly log: DirtyLog;
  readonly letters: LegStatusWatch;
  /** The table was in use before this process. */
  readonly isInherited: boolean;
  /** The previous daemon has probably sent a full count for this table. */
  readonly wasFull: boolean;
  /** Absent: the legs' writes cannot be counted. */
  readonly writeCounters?: Legs['writeCounters'] | undefined;
  readonly hasWaitingTable?: () => boolean;
  /** Another table of the mirror is loaded or has begun. */
  readonly hasNextTable: () => boolean;
  /** `as-is`: a forgotten failure does no harm. `short`: never full. `checked`: full if no leg has failed. */
  readonly policy: () => 'as-is' | 'short' | 'checked';
}

/**
 * Answers GET_SYNC_COUNT for a local table, and counts the full answers. The count is one short from a failure until
 * the failover knows the leg.
 */
export class SyncCount {
  /** The kernel has received a full count, perhaps only for `dmsetup status`. Before that each event is a failure. */
  hasReportedFull: boolean;
  /** The full counts sent, except those for `dmsetup status`. */
  fullCounts: number;
  /** From PRESUSPEND on the kernel requeues a failed fsync, so nothing shows that it has one. */
  isSuspending = false;
  readonly #init: SyncCountInit;
  readonly #guard: CountGuard;
  #wasLastFull = false;
  /** The number of event reads before the last of {@link fullCounts}, and before the one before it. */
  #readsAtFull = { last: 0, before: 0 };

  constructor(init: SyncCountInit) {
    const { log, letters } = init;
    this.#init = init;
    this.hasReportedFull = init.wasFull;
    this.fullCounts = Number(init.wasFull);
    this.#guard = new CountGuard(
      {
        regionCount: log.parameters.regionCount,
        count: () => log.summary().inSyncCount,
        awaitsFullCount: () => this.fullCounts === 0,
        check: (msMax) => letters.check(msMax),
        mayHaveFailedLeg: () =>
          letters.mayShowFailure || (this.isSuspending && log.state === 'live') || this.#isTooLate,
        mayBeSuspending: init.hasWaitingTable,
        onCount: (count) => this.#record(count),
        ...init,
      },
      init.isInherited,
    );
  }

  /**
   * The kernel may have erased the letters, at a second full count. A repeated request or two overlapping queries of
   * the status look like such a count. But the worker asks again only after a failure, and both raise an event.
   */
  get mayHaveErasedLetters(): boolean {
    return this.fullCounts > 1 && this.#init.letters.eventReads.lastQuietRead <= this.#readsAtFull.last;
  }

  /** This daemon has sent several of {@link fullCounts}. Only an event proves that the worker has asked for them. */
  get isRepeated(): boolean {
    return this.fullCounts - Number(this.#init.wasFull) > 1;
  }

  /** {@link hasReportedFull} is a guess about the previous daemon, or only `dmsetup status` has got that count. */
  get isGuessed(): boolean {
    return this.#init.wasFull || (this.hasReportedFull && this.fullCounts === 0);
  }

  /** The worker runs on after its suspend. The next table would take the event of its first full count for a failure. */
  get #isTooLate(): boolean {
    const mayBeFirst = this.fullCounts === 0 || this.isGuessed;
    return mayBeFirst && this.#init.log.state === 'suspended' && this.#init.hasNextTable();
  }

  /** The previous daemon has sent the kernel no full count after all. Call it once at most. */
  wasNotFull(): void {
    if (this.#init.wasFull) this.fullCounts--;
  }

  /** Changes or delays the log's answer. */
  answer(seq: number, port: number, effects: Effects): void {
    const { regionCount } = this.#init.log.parameters;
    this.#wasLastFull = false;
    if (effects.reply !== ReplyKind.VALUE) return;
    this.#guard.observe(effects.first >= regionCount);
    if (effects.first < regionCount) return;
    const policy = this.#init.policy();
    if (policy === 'short' || this.#isTooLate) effects.value(regionCount - 1);
    else if (policy === 'checked' && this.#guard.takes(seq, port)) effects.later();
    else this.#record(regionCount);
  }

  /** STATUS_INFO has come, so the last count was for `dmsetup status`. */
  wasForStatus(): void {
    if (!this.#wasLastFull) return;
    this.fullCounts--;
    this.#readsAtFull.last = this.#readsAtFull.before;
    this.#wasLastFull = false;
  }

  #record(count: number): void {
    this.#wasLastFull = count === this.#init.log.parameters.regionCount;
    if (!this.#wasLastFull) return;
    this.fullCounts++;
    this.hasReportedFull = true;
    this.#readsAtFull = { last: this.#init.letters.eventReads.readCount, before: this.#readsAtFull.last };
  }
}
