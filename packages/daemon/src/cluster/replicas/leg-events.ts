import type { ClusteredLog } from '@dmlog/cluster';
import { Errno } from '@dmlog/protocol';
import type { MapperDevice } from '../../devices/mapper-control.js';
import { isSyncEventDue, judgeEvents, legFailure, takeLegFailure } from '../../devices/mirror-events.js';
import { type Legs, mirrorOf } from '../../devices/opened-store.js';
import { CountGuard } from '../../leg-health/count-guard.js';
import { DelayedEventCheck } from '../../leg-health/delayed-event-check.js';
import { EndCheck, STATUS_MS_MAX } from '../../leg-health/end-check.js';
import { EventPoll, type LegCheck } from '../../leg-health/event-poll.js';
import type { LateAnswers } from '../../requests/served.js';
import type { ClusterParts } from './parts.js';
import type { ReplicaHost } from './replica-host.js';

interface LegEventsInit {
  readonly log: ClusteredLog;
  readonly legs: Legs | null;
  readonly host: ReplicaHost;
  readonly replies: Pick<ClusterParts, 'reply' | 'replyCount'>;
}

/** Reports to the replica and the coordinator what `leg-health/` finds out about a clustered table. */
export class LegEvents {
  readonly #init: LegEventsInit;
  /** For legs that are left to the operator. The others are polled. */
  readonly #watch: DelayedEventCheck;
  readonly #poll: EventPoll;
  readonly #count: CountGuard;
  readonly #endCheck: EndCheck<void>;
  /** This process has seen the table's first RESUME, and so each count that its kernel has received. */
  #hasBegun = false;
  /** Requests for the sync count that wait for the table's first count of events. Null: it is not being read. */
  #early: (() => void)[] | null = null;
  #holdsCount = false;
  #isClosed = false;

  constructor(init: LegEventsInit) {
    const { log, legs, host } = init;
    this.#init = init;
    this.#watch = new DelayedEventCheck({
      legs,
      judged: () =>
        log.state === 'live' && log.toldAll && !log.replica.mayHaveLostWrites ? log.daemonValues : null,
      isBusy: () => host.io.isFlushing,
      check: () => host.checkEvents(),
    });
    this.#poll = new EventPoll({
      hasEvents: () => this.#hasEvents,
      read: () => mirrorOf(legs),
      judge: (mirror) => this.#judge(mirror),
      isPolled: () => this.#hasFailover,
    });
    if (host.coordinator !== null && legs?.mirror !== undefined) this.#poll.pollLater();
    const answers: LateAnswers = {
      reply: init.replies.reply,
      replyCount: init.replies.replyCount,
      isServed: () => !this.#isClosed && !host.io.isPaused,
      whenServed: (run) => host.io.whenServing(() => this.#isClosed || run()),
    };
    this.#count = this.#openCountGuard(answers);
    this.#endCheck = new EndCheck({
      ...answers,
      // A halt reads the letters itself.
      isDue: () => log.state === 'live' && host.coordinator?.isOn === true && !host.coordinator.isHalted,
      check: async () => host.coordinator?.readLastLetters(),
      msMax: STATUS_MS_MAX,
    });
  }

  /** The count is one short from a failure, a lost state or a suspend until the next table. */
  #openCountGuard(answers: LateAnswers): CountGuard {
    const { log, legs, host } = this.#init;
    const { regionCount } = log.parameters;
    return new CountGuard(
      {
        ...answers,
        regionCount,
        writeCounters: legs?.writeCounters?.bind(legs),
        count: () => (log.hasFullCount ? regionCount : null),
        awaitsFullCount: () => isSyncEventDue(log.daemonValues),
        check: (msMax) => this.#check(msMax),
        mayHaveFailedLeg: () =>
          host.hasLostState || log.replica.mayHaveLostWrites || log.replica.copies.isSuspending,
        mayBeSuspending: () => host.coordinator?.isHalted === true,
        onCount: (count) => {
          if (count === regionCount) log.tellCount();
        },
      },
      true,
    );
  }

  /** Begins to count at the first RESUME of the table, before the group learns of it. */
  begin(previous: ClusteredLog | undefined): void {
    const { log, legs, host } = this.#init;
    // An older daemon may have given the table a full count when it was loaded. No event follows then.
    const { toldAll } = log;
    this.#endCheck.resumes();
    if (isKnown(log)) return;
    this.#hasBegun = true;
    this.#count.begins();
    // That table was suspended while no daemon ran, so its last events were never judged.
    const missed =
      previous?.state === 'live' ? { events: previous.daemonValues, toldAll: previous.toldAll } : null;
    if (legs?.mirror === undefined) return;
    this.#early ??= [];
    legs.mirror((error, mirror) => {
      for (const repeat of this.#early ?? []) host.io.whenServing(repeat);
      this.#early = null;
      if (error !== null || mirror === null || this.#isClosed) return;
      // A later check may have overtaken this one.
      if (!isKnown(log)) log.setDaemonValues(judgeEvents(log.daemonValues, mirror, toldAll).counts);
      if (missed === null) return;
      if (!judgeEvents(missed.events, mirror, missed.toldAll).hasFailed) return host.io.missedLetters();
      host.io.logLostWrites(legFailure(mirror));
      host.losesWrites();
    });
  }

  /** See `DelayedEventCheck.checkSoon`. */
  checkSoon(): void {
    this.#watch.checkSoon();
  }

  /** An error if the kernel has seen a leg fail since the last check, or null. */
  failureOf(mirror: MapperDevice): Error | null {
    const { log, host } = this.#init;
    const { replica, parameters } = log;
    // The log may have been in sync when the kernel got its count, and not be so now: a node may have died
    // meanwhile. State of an older daemon says no more than the present count.
    const isInSync =
      log.toldAll || (!isKnown(log) && !this.#hasBegun && replica.inSyncCount === parameters.regionCount);
    const [seen] = log.daemonValues;
    const failure = takeLegFailure(log, mirror, isInSync, replica.hasFailedFlush);
    // What is taken for the event of the sync may be a failure: `dmsetup status` gets the count, too.
    if (seen !== log.daemonValues[0]) host.coordinator?.suspect();
    if (failure !== null) log.recordOneLegSomewhere();
    return failure;
  }

  /** True: GET_SYNC_COUNT is answered from here. */
  takesCount(seq: number, port: number): boolean {
    this.checkSoon();
    if (!this.#hasEvents) return false;
    const { hasFullCount } = this.#init.log;
    this.#count.observe(hasFullCount);
    if (hasFullCount) return this.#count.takes(seq, port);
    // The table's first I/O follows this answer. A leg that fails it would count as an event of the last table.
    this.#early?.push(() => this.#init.replies.reply(seq, port, Errno.EAGAIN));
    return this.#early !== null;
  }

  /** See `EndCheck.defers`. */
  defersSuspend(seq: number, port: number): boolean {
    return this.#endCheck.defers(seq, port);
  }

  close(): void {
    this.#isClosed = true;
    this.#watch.close();
    this.#poll.close();
  }

  get #hasEvents(): boolean {
    const { log, legs } = this.#init;
    return !this.#isClosed && legs?.mirror !== undefined && log.state === 'live';
  }

  async #check(msMax: number): Promise<LegCheck> {
    const events = await this.#poll.checkNow(msMax);
    if (this.#areLettersDue) return (await this.#checkLetters()) ? 'done' : 'failed';
    return events;
  }

  /** Rule: check health before resync ends. `dmsetup status` asks for the count too, and erases nothing. */
  get #areLettersDue(): boolean {
    return this.#count.endsResync && this.#init.legs?.hidesFailures?.() === true;
  }

  /**
   * Reads the letters while a request for the count waits. If the kernel's worker has sent it, no write begins
   * meanwhile. False: they were not read. Only one request can wait, because each query asks for the count.
   */
  async #checkLetters(): Promise<boolean> {
    const { legs, host } = this.#init;
    if (legs === null || this.#holdsCount || legs.isReadingLetters?.() === true) return false;
    this.#holdsCount = true;
    const mirror = await host.io.earlierWrites(legs).then(
      () => mirrorOf(legs, true),
      () => null,
    );
    this.#holdsCount = false;
    return this.#judge(mirror);
  }

  get #hasFailover(): boolean {
    const { coordinator } = this.#init.host;
    return coordinator !== null && coordinator.directive?.off == null;
  }

  /** Reports a failure to the replica. False: that cannot be done now. */
  #judge(mirror: MapperDevice | null): boolean {
    const { log, host } = this.#init;
    if (mirror === null || !this.#hasEvents || host.io.isPaused) return false;
    const [seen] = log.daemonValues;
    const failure = this.failureOf(mirror);
    if (failure !== null && !this.#hasFailover) host.io.logLostWrites(failure);
    if (failure !== null) host.losesWrites();
    else if (seen !== log.daemonValues[0]) host.wake();
    return true;
  }
}

const isKnown = ({ daemonValues }: ClusteredLog): boolean => daemonValues[1] !== 0;
