import { type DirtyLog, type Effects, ReplyKind } from '@dmlog/log';
import { Errno } from '@dmlog/protocol';
import { awaitLegWrites } from '../devices/earlier-writes.js';
import type { Legs } from '../devices/opened-store.js';
import type { LateValues } from '../requests/late-values.js';
import type { LateReply } from '../requests/served.js';
import type { LetterWatch } from './letter-watch.js';

export interface LateAnswers {
  readonly reply: LateReply;
  readonly replyCount: LateValues;
  /** Whether this process may still do anything for the log. */
  readonly isServed: () => boolean;
  /** Runs `run` now, or after a hand-over that fails; never once the log is closed. */
  readonly whenServed: (run: () => void) => void;
}

interface SyncCountInit extends LateAnswers {
  readonly log: DirtyLog;
  readonly letters: LetterWatch;
  /** The previous daemon has probably sent a full count for this table. */
  readonly wasFull: boolean;
  /** Absent: the legs' writes cannot be counted. */
  readonly writeCounters?: Legs['writeCounters'] | undefined;
  /** `as-is`: a forgotten failure does no harm. `short`: never full. `checked`: full if no leg has failed. */
  readonly policy: () => 'as-is' | 'short' | 'checked';
}

/**
 * Guards the answers to GET_SYNC_COUNT. After a failed fsync the kernel asks whether all is in sync. If so, it forgets
 * which leg failed (dm-raid1.c, reset_ms_flags). So the count is one short from the failure until the failover knows
 * the leg. The kernel would also go on to write one leg alone, which direct reads cannot allow under this table.
 */
export class SyncCount {
  /** The kernel has received a full count, perhaps only for `dmsetup status`. Before that each event is a failure. */
  hasReportedFull: boolean;
  /** The full counts sent, except those for `dmsetup status`. */
  fullCounts: number;
  readonly #init: SyncCountInit;
  #wasLastFull = false;
  #hasResynced = false;

  constructor(init: SyncCountInit) {
    this.#init = init;
    this.hasReportedFull = init.wasFull;
    this.fullCounts = Number(init.wasFull);
  }

  /** The previous daemon has sent the kernel no full count after all. Call it once at most. */
  wasNotFull(): void {
    if (this.#init.wasFull) this.fullCounts--;
  }

  /** Changes or delays the log's answer. */
  answer(seq: number, port: number, effects: Effects): void {
    const { log, letters, reply, replyCount, isServed, whenServed } = this.#init;
    const { regionCount } = log.parameters;
    this.#wasLastFull = false;
    if (effects.reply !== ReplyKind.VALUE) return;
    this.#hasResynced ||= effects.first < regionCount;
    if (effects.first < regionCount) return;
    const policy = this.#init.policy();
    if (policy === 'short') return effects.value(regionCount - 1);
    const checking = policy === 'checked' ? this.#check() : null;
    if (checking === null) return void this.#count(regionCount);
    effects.later();
    void checking.then(() => {
      const most = regionCount - Number(letters.mayShowFailure);
      if (isServed()) replyCount(seq, port, this.#count(Math.min(most, log.summary().inSyncCount)));
      else whenServed(() => reply(seq, port, Errno.EAGAIN));
    });
  }

  /** An fsync that is under way at the end of a resync may fail just before the kernel erases the letters. */
  #check(): Promise<unknown> | null {
    const { letters, writeCounters } = this.#init;
    if (!this.#hasResynced || this.fullCounts > 0 || writeCounters === undefined) return letters.check();
    return awaitLegWrites(writeCounters).then(() => letters.check());
  }

  /** STATUS_INFO has come, so the last count was for `dmsetup status`. */
  wasForStatus(): void {
    if (this.#wasLastFull) this.fullCounts--;
    this.#wasLastFull = false;
  }

  /** Records an answer, and returns it. */
  #count(count: number): number {
    this.#wasLastFull = count === this.#init.log.parameters.regionCount;
    if (this.#wasLastFull) this.fullCounts++;
    this.hasReportedFull ||= this.#wasLastFull;
    return count;
  }
}
