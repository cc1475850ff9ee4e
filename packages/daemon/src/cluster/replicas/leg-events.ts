import { POLL_MS, withTimeout } from '@dmlog/base';
import type { ClusteredLog } from '@dmlog/cluster';
import { Errno } from '@dmlog/protocol';
import { awaitLegWrites } from '../../devices/earlier-writes.js';
import type { MapperDevice } from '../../devices/mapper-control.js';
import { isSyncEventDue, judgeEvents, legFailure } from '../../devices/mirror-events.js';
import { type Legs, mirrorOf } from '../../devices/opened-store.js';
import { EVENT_CHECK_MS_MAX } from '../../failover/event-poll.js';
import { EventWatch } from '../../logs/event-watch.js';
import type { ClusterParts } from './parts.js';
import type { ReplicaHost } from './replica-host.js';

/** The mirror's I/O waits for its last letters. The kernel repeats a request after 15 s. */
const LETTERS_MS_MAX = 5000;

interface LegEventsInit {
  readonly log: ClusteredLog;
  readonly legs: Legs | null;
  readonly host: ReplicaHost;
  readonly replies: Pick<ClusterParts, 'reply' | 'replyCount'>;
}

/** Detects the leg failures that only the events of a clustered table show, such as a failed fsync. */
export class LegEvents {
  readonly #init: LegEventsInit;
  /** For legs that are left to the operator. The others are polled. */
  readonly #watch: EventWatch;
  /** This process has seen the table's first RESUME, and so each count that its kernel has received. */
  #hasBegun = false;
  /** The kernel may have written or copied before it got a full count. An earlier daemon may have let it. */
  #hasResynced = true;
  #holdsCount = false;
  #hasLastLetters = false;
  #isClosed = false;

  constructor(init: LegEventsInit) {
    const { log, legs, host } = init;
    this.#init = init;
    this.#watch = new EventWatch({
      legs,
      judged: () =>
        log.state === 'live' && log.toldAll && !log.replica.mayHaveLostWrites ? log.daemonValues : null,
      isBusy: () => host.io.isFlushing,
      check: () => host.checkEvents(),
    });
    if (host.coordinator !== null && legs?.mirror !== undefined) this.#pollLater();
  }

  /** Begins to count at the first RESUME of the table, before the group learns of it. */
  begin(previous: ClusteredLog | undefined): void {
    const { log, legs, host } = this.#init;
    // An older daemon may have given the table a full count when it was loaded. No event follows then.
    const { toldAll } = log;
    this.#hasLastLetters = false;
    if (isKnown(log)) return;
    this.#hasBegun = true;
    this.#hasResynced = false;
    // That table was suspended while no daemon ran, so its last events were never judged.
    const missed =
      previous?.state === 'live' ? { events: previous.daemonValues, toldAll: previous.toldAll } : null;
    legs?.mirror?.((error, mirror) => {
      if (error !== null || mirror === null || this.#isClosed) return;
      // A later check may have overtaken this one.
      if (!isKnown(log)) log.setDaemonValues(judgeEvents(log.daemonValues, mirror, toldAll).words);
      if (missed === null) return;
      if (!judgeEvents(missed.events, mirror, missed.toldAll).hasFailed) return host.io.missedLetters();
      host.io.logLostWrites(legFailure(mirror));
      host.losesWrites();
    });
  }

  /** See `EventWatch.checkSoon`. */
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
    const { words, hasFailed } = judgeEvents(log.daemonValues, mirror, isInSync);
    // What is taken for the event of the sync may be a failure: `dmsetup status` gets the count, too.
    if (words[0] !== log.daemonValues[0]) host.coordinator?.suspect();
    log.setDaemonValues(words);
    // A log device that fails makes an event, too. What the kernel clears after that stays dirty anyway.
    if (!hasFailed || replica.hasFailedFlush) return null;
    log.recordOneLegSomewhere();
    return legFailure(mirror);
  }

  /**
   * A kernel that receives a full count forgets which leg has failed an fsync, and goes on to write the first
   * leg alone (dm-raid1.c, reset_ms_flags). So the count is one short from a failure until the next table.
   * True: GET_SYNC_COUNT is answered from here, after a check of the events.
   */
  takesCount(seq: number, port: number): boolean {
    const { log, legs, host, replies } = this.#init;
    this.checkSoon();
    if (!this.#hasEvents) return false;
    if (!log.hasFullCount) {
      this.#hasResynced = true;
      return false;
    }
    const answer = (isChecked: boolean, isLate: boolean): void => {
      if (this.#isClosed) return;
      if (isLate || !log.hasFullCount) return replies.reply(seq, port, Errno.EAGAIN);
      const { mayHaveLostWrites, inSyncCount } = log.replica;
      replies.replyCount(seq, port, isChecked && !mayHaveLostWrites ? log.tellCount() : inSyncCount - 1);
    };
    const check = () => withTimeout(this.#check(), EVENT_CHECK_MS_MAX);
    // An fsync that is under way at the end of a resync may fail just before the kernel erases the letters.
    const endsResync = this.#hasResynced && isSyncEventDue(log.daemonValues);
    void (endsResync ? awaitLegWrites(() => legs?.writeCounters?.()).then(check) : check()).then(async () => {
      const isChecked = !this.#areLettersDue || (await this.#checkLetters());
      const { isPaused } = host.io;
      host.io.whenServing(() => answer(isChecked, isPaused));
    });
    return true;
  }

  /**
   * The next table does not show which leg has failed under this one, and would copy from it (rule: a table ends
   * with a check). A halt reads the letters itself. True: the log must not see this POSTSUSPEND yet.
   */
  defersSuspend(seq: number, port: number): boolean {
    const { log, host, replies } = this.#init;
    const { coordinator } = host;
    const isDue = log.state === 'live' && !this.#hasLastLetters;
    if (!isDue || coordinator?.isOn !== true || coordinator.isHalted) return false;
    void withTimeout(coordinator.readLastLetters(), LETTERS_MS_MAX).then(() => {
      this.#hasLastLetters = true;
      host.io.whenServing(() => this.#isClosed || replies.reply(seq, port, Errno.EAGAIN));
    });
    return true;
  }

  close(): void {
    this.#isClosed = true;
    this.#watch.close();
  }

  get #hasEvents(): boolean {
    const { log, legs } = this.#init;
    return !this.#isClosed && legs?.mirror !== undefined && log.state === 'live';
  }

  /** Rule: letters before the full count. `dmsetup status` asks for the count too, and erases nothing. */
  get #areLettersDue(): boolean {
    const { log, legs } = this.#init;
    return this.#hasResynced && isSyncEventDue(log.daemonValues) && legs?.hidesFailures?.() === true;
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

  /** The kernel holds an fsync that a leg has failed, and sends no request. */
  #pollLater(): void {
    if (this.#isClosed) return;
    const poll = async (): Promise<void> => {
      if (this.#hasFailover) await this.#check();
      this.#pollLater();
    };
    setTimeout(() => void poll(), POLL_MS.progress).unref();
  }

  async #check(): Promise<void> {
    if (this.#hasEvents) this.#judge(await mirrorOf(this.#init.legs));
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
