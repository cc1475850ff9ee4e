import { errorText } from '@dmlog/base';
import { DeviceError } from '@dmlog/block-device';
import { mayHaveLostWrites } from '@dmlog/block-device/internal';
import type { LogParameters } from '@dmlog/log';
import type { ImageSubject } from '@dmlog/log/internal';
import { Errno } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import { awaitEarlierWrites } from '../devices/earlier-writes.js';
import type { MapperDevice } from '../devices/mapper-control.js';
import type { ImageStore, Legs } from '../devices/opened-store.js';
import type { LogStandby } from '../local-failover/log-standby.js';
import { type ServedCounters, WRITTEN_AGAIN } from '../requests/served.js';
import { checkImage } from './image-check.js';
import type { InterruptedFlush } from './interrupted-flush.js';
import { type DeviceWait, LogDeviceRetry, waitForLogDevice } from './log-device-retry.js';

/**
 * `missed`: the legs could not be flushed or checked, and nothing is lost by that. `lost`: a leg may have
 * lost what was written to it.
 */
export type LegsOutcome = 'flushed' | 'missed' | 'lost';

type CheckDone = (error: Error | null, mirror: MapperDevice | null) => void;

/** A table of a log, with the devices that were opened for it. */
export interface IoTable {
  readonly parameters?: Pick<LogParameters, 'targetSectors'>;
  /** Null for logs in memory. */
  readonly store: ImageStore | null;
  readonly legs: Legs | null;
  readonly counters: ServedCounters;
  /** Only the letters tell whether the next event is that of the sync, or a failure. */
  readonly isEventAmbiguous?: boolean;
  /** A suspend requeues a failed fsync, so the mirror may become idle before it raises the event. */
  readonly mayRequeue?: boolean;
  /** An error if the kernel has seen a leg fail since the last check, or null. */
  failureOf(mirror: MapperDevice): Error | null;
}

/** Blocks of an image that are to be written: `runCount` pairs of offset and length. */
export interface ImageRuns {
  readonly image: Uint8Array;
  readonly runs: readonly number[];
  readonly runCount: number;
  /** See `DiskLog.marksInWrite`. */
  readonly marksInWrite?: (region: number) => boolean;
}

export interface ImageRead {
  /** The log message for a log device that cannot be read. */
  readonly cannotRead: string;
  /** Says when the read is repeated. Absent: the log gets the error. */
  readonly wait?: DeviceWait | undefined;
  /** Called with the mirror before the image is read. */
  readonly onMirror?: (mirror: MapperDevice) => void;
  /** Returns the parameters of the log that the image must describe. Null: the legs are not checked. */
  readonly subjectOf?: () => LogParameters | null;
  /** Finds the subject in place of `check`, which it may call. The log waits for it. Never rejects. */
  readonly judge?:
    | ((isRead: boolean, check: () => Promise<ImageSubject | null>) => Promise<ImageSubject | null>)
    | null;
}

export interface DeviceIoInit {
  readonly uuid: string;
  /** `major:minor` of the log device, or null. */
  readonly device: string | null;
  /** The table that is in use. Null: none is left. */
  readonly table: () => IoTable | null;
  /** Whether a possible loss of writes is known already, and was logged. */
  readonly knowsOfLoss: () => boolean;
  /** The log message for a log device that cannot be written. */
  readonly cannotWrite: string;
  /** The consequence of lost writes, and the advice, for the log message. */
  readonly afterLoss: () => string;
  /**
   * Called when a leg may have lost writes. Call `logLoss` if no failover handles the leg. Default: the loss
   * is logged at once.
   */
  readonly onLoss?: (logLoss: () => void) => void;
  /** The daemon handles such a leg, so the message gives the operator no advice. Default: false. */
  readonly hasFailover?: () => boolean;
  /** Called for each flush of the legs that fails, before the log learns of it. */
  readonly onFailedFlush?: (failure: Error) => void;
  /** Resolves when the log knows of each leg that has failed a hot write. Absent or null: there are none. */
  readonly checkHotWrites?: (() => Promise<void> | null) | undefined;
  /** Absent or null: the log has no device, and so no legs to flush. */
  readonly interrupted?: InterruptedFlush | null;
  /** Takes over when the log device fails. Absent or null: the log gets the error. */
  readonly standby?: LogStandby | null;
  /** Failed writes are repeated, so that neither the standby nor the log gets their error. */
  readonly waitsForDevice?: boolean;
  readonly logger: Logger;
}

/**
 * Does all device I/O of one log. Counts it, logs the first failure of a device, and gives each result to the
 * log. Between {@link pause} and {@link resume} no I/O begins. No flush is reported either, because a write
 * would follow. `resume` catches up on both.
 */
export class DeviceIo {
  readonly #init: DeviceIoInit;
  /** Null: a failed write is not retried. */
  readonly #deviceWait: DeviceWait | null;
  /** The work that has become due since {@link pause}. Null: not paused. */
  #due: (() => void)[] | null = null;
  #writes = 0;
  #reads = 0;
  #flushes = 0;
  readonly #afterWrites: (() => void)[] = [];
  readonly #afterFlush: (() => void)[] = [];
  /** Made when it is first needed. */
  #retry: LogDeviceRetry | null = null;
  #closed = false;
  #writeFails = false;
  #legsFail = false;
  #isChecking = false;
  #checksAgain = false;

  constructor(init: DeviceIoInit) {
    this.#init = init;
    this.#deviceWait = init.waitsForDevice === true ? waitForLogDevice(init.device) : null;
  }

  get isWriting(): boolean {
    return this.#writes > 0;
  }

  get isReading(): boolean {
    return this.#reads > 0;
  }

  get isFlushing(): boolean {
    return this.#flushes > 0;
  }

  /** A read or write has failed, and is being repeated. */
  get awaitsDevice(): boolean {
    return this.#retry?.isFailing === true;
  }

  get interrupted(): InterruptedFlush | null {
    return this.#init.interrupted ?? null;
  }

  /** A failure may be lost that no other node knows of, and the legs are not compared in all its regions yet. */
  get owesComparison(): boolean {
    return this.#init.interrupted?.wasOwn === true && this.#init.table()?.legs?.open !== undefined;
  }

  get isPaused(): boolean {
    return this.#due !== null;
  }

  pause(): void {
    this.#due ??= [];
  }

  resume(): void {
    const due = this.#due ?? [];
    this.#due = null;
    for (const run of due) run();
  }

  /** This process no longer serves the log. Results of I/O are ignored from now on. */
  close(): void {
    this.#closed = true;
    this.#init.interrupted?.close();
  }

  /**
   * Writes what `find` names when the write begins. `done` gets an errno, or 0 when all is on stable media.
   */
  write(find: () => ImageRuns | null, done: (errno: number) => void): void {
    this.whenServing(() => {
      this.#writes++;
      const { standby = null } = this.#init;
      const end = (error: Error | null, isSettled = standby === null): void => {
        if (!isSettled && (error !== null || standby?.isRenewing))
          return void standby?.settle(error).then((left) => end(left, true));
        if (--this.#writes === 0 && this.#afterWrites.length > 0)
          for (const run of this.#afterWrites.splice(0)) run();
        if (this.#closed) return;
        this.#recordWriteEnd(error);
        done(error === null ? 0 : Errno.EIO);
      };
      if (standby?.isDropped) return void setImmediate(end, null);
      const table = this.#init.table();
      const found = find();
      if (found === null || table === null || table.store === null) return noTable(end);
      const { counters, store } = table;
      counters.writes++;
      for (let i = 0; i < found.runCount; i++) counters.bytesWritten += found.runs[2 * i + 1] as number;
      const { image, runs, runCount, marksInWrite } = found;
      if (this.#deviceWait === null) store.writeRuns(image, runs, runCount, end, marksInWrite);
      else
        this.#retries.run(
          this.#deviceWait,
          (ended) => store.writeRuns(image, runs, runCount, ended, marksInWrite),
          end,
        );
    });
  }

  /** Runs `run` once no write is under way, even after {@link close}. */
  whenWritten(run: () => void): void {
    if (this.isWriting) this.#afterWrites.push(run);
    else run();
  }

  /**
   * Reads the image, and finds out which legs it describes. `done` gets an errno or 0, and the subject, which
   * is null if the legs are unknown.
   */
  read(
    image: Uint8Array,
    { cannotRead, wait, onMirror, subjectOf, judge }: ImageRead,
    done: (errno: number, subject: ImageSubject | null) => void,
  ): void {
    this.whenServing(() => {
      this.#reads++;
      const end = (error: Error | null, subject: ImageSubject | null = null): void => {
        this.#reads--;
        if (this.#closed) return;
        const isLogged = error !== null && subject?.doubt?.awaitsLog !== true;
        if (isLogged) this.#init.logger.error({ ...this.#about, err: error }, cannotRead);
        done(error === null ? 0 : Errno.EIO, subject);
      };
      const table = this.#init.table();
      const { store = null, legs = null } = table ?? {};
      legs?.invalidate();
      if (store === null) return noTable(end);
      const onRead = (error: Error | null): void => {
        const isJudged = legs !== null && (error === null || judge != null);
        const parameters = isJudged ? (subjectOf?.() ?? null) : null;
        if (parameters === null) return end(error);
        const check = () =>
          error === null ? this.#check(image, parameters, legs as Legs) : Promise.resolve(null);
        void (judge?.(error === null, check) ?? check()).then((subject) => {
          const unwritten = store.labelled?.unwritten(parameters.regionCount) ?? null;
          end(error, subject === null || unwritten === null ? subject : { ...subject, unwritten });
        });
      };
      const readOnce = (ended: typeof onRead): void =>
        store.readImage(image, ended, table?.parameters?.targetSectors);
      const read = (): void => (wait ? this.#retries.run(wait, readOnce, onRead) : readOnce(onRead));
      if (onMirror === undefined || legs?.mirror === undefined) return read();
      legs.mirror((error, mirror) => {
        if (error === null && mirror !== null) onMirror(mirror);
        read();
      });
    });
  }

  /**
   * Flushes the legs (rule: legs before clears), and finds out whether one of them has failed before (rule: a
   * failed flush is not forgotten).
   */
  flushLegs(done: (outcome: LegsOutcome) => void): void {
    this.whenServing(() => {
      this.#flushes++;
      this.#init.interrupted?.keep(true);
      const table = this.#init.table();
      const legs = table?.legs ?? null;
      const report: CheckDone = (error, mirror) => this.#report(table, error, mirror, done);
      const end = (error: Error | null): void => {
        this.#flushes--;
        if (error !== null || legs === null) report(error, null);
        else
          this.whenServing(() => {
            // The next daemon could repeat what follows, so a hand-over does not wait for it.
            this.#init.interrupted?.keep(this.isFlushing);
            this.#findFailure(legs, report);
          });
        for (const check of this.#afterFlush.splice(0)) check();
      };
      if (table !== null) table.counters.legFlushes++;
      // A core log has no device from which to find the legs. It promises nothing after a crash of all nodes.
      if (legs === null) setImmediate(() => end(null));
      else legs.flush(end);
    });
  }

  /**
   * As {@link flushLegs}, after a flush by another node. A flush that is under way here may be the one that a leg
   * fails, and ends first.
   *
   * @param isForOthers only other nodes' regions depend on the result.
   */
  checkLegs(done: (outcome: LegsOutcome) => void, isForOthers: boolean): void {
    const check = (): void =>
      this.whenServing(() => {
        const table = this.#init.table();
        // The events of the next table would look like failures of this one.
        const end: CheckDone = (error, mirror) =>
          this.#report(table, error, this.#init.table() === table ? mirror : null, done);
        if (table?.legs == null) setImmediate(() => end(null, null));
        else this.#findFailure(table.legs, end, isForOthers);
      });
    if (this.isFlushing) this.#afterFlush.push(check);
    else setImmediate(check);
  }

  /** See {@link awaitEarlierWrites}. */
  async earlierWrites(legs: Legs): Promise<void> {
    const counters = await legs.writeCounters?.();
    if (counters) await awaitEarlierWrites(counters, () => !this.#closed && !this.#init.knowsOfLoss());
  }

  /**
   * The table may have been replaced while no daemon ran. Without `handle_errors` only its letters showed a
   * failed fsync, so the legs are compared instead.
   */
  missedLetters(): void {
    if (this.#init.table()?.legs?.hidesFailures?.() === true) this.#init.interrupted?.suspect();
  }

  /** A leg reports a failure only once. An earlier daemon, an fsync or a hot write may have met it first. */
  #findFailure(legs: Legs, end: CheckDone, isForOthers = false): void {
    const { interrupted } = this.#init;
    const seen: CheckDone = (error, mirror) => this.#afterHotWrites((missed) => end(error ?? missed, mirror));
    const isAmbiguous = this.#init.table()?.isEventAmbiguous === true;
    const query = (): void => {
      const mayBeLate = this.#init.table()?.mayRequeue === true && !this.#init.knowsOfLoss();
      if (legs.mirror === undefined) seen(null, null);
      else legs.mirror(seen, isAmbiguous || mayBeLate ? 'always' : true);
    };
    const check = (): void => {
      if (legs.writeCounters === undefined) return query();
      this.earlierWrites(legs).then(
        () => this.whenServing(query),
        (error: Error) => end(error, null),
      );
    };
    if (interrupted?.isDue !== true || legs.open === undefined) return check();
    if (isForOthers && !interrupted.wasOwn) return check();
    void interrupted.compare(legs).then((error) => (error === null ? check() : end(error, null)));
  }

  #report(
    table: IoTable | null,
    error: Error | null,
    mirror: MapperDevice | null,
    done: (outcome: LegsOutcome) => void,
  ): void {
    this.whenServing(() => {
      if (this.#closed) return;
      const outcome = this.#judge(table, error, mirror);
      if (outcome === 'lost') this.#init.interrupted?.forget();
      done(outcome);
      this.#init.interrupted?.keep(this.isFlushing);
    });
  }

  /**
   * Checks, without a flush, whether the kernel has seen a leg fail. `done` gets the failure, or null. It is
   * not called if device-mapper does not answer.
   */
  checkEvents(done: (failure: Error | null) => void): void {
    this.whenServing(() => {
      const table = this.#init.table();
      if (table?.legs?.mirror === undefined) return;
      // A check that is under way may miss the failure, so another follows it.
      this.#checksAgain = this.#isChecking;
      if (this.#isChecking) return;
      this.#isChecking = true;
      const end = (error: Error | null, mirror: MapperDevice | null): void => {
        this.#isChecking = false;
        if (this.#closed) return;
        if (error === null && mirror !== null && this.#init.table() === table) done(table.failureOf(mirror));
        if (this.#checksAgain) this.checkEvents(done);
      };
      table.legs.mirror(
        (error, mirror) => this.#afterHotWrites((missed) => end(error ?? missed, mirror)),
        true,
      );
    });
  }

  /** A hot write may have been the one to meet a leg's failure. `done` gets an error if that is not known. */
  #afterHotWrites(done: (error: Error | null) => void): void {
    const { checkHotWrites, device } = this.#init;
    const checked = checkHotWrites?.() ?? null;
    if (checked === null) return done(null);
    checked.then(
      () => done(null),
      (cause: unknown) =>
        done(
          new DeviceError(
            'ERR_LEG_FLUSH',
            device ?? '',
            `hot writes cannot be checked: ${errorText(cause)}`,
            { cause },
          ),
        ),
    );
  }

  /** Logs that a leg may have lost writes. */
  logLostWrites(failure: Error): void {
    const { uuid, logger, afterLoss, hasFailover } = this.#init;
    const next = hasFailover?.()
      ? 'The mirror gets another table, and what is in doubt is copied'
      : `${afterLoss()}. The first leg of the next table is copied to the others. dmlogctl puts a healthy leg first if the mirror is local, is not LVM's, and has been in sync`;
    logger.error({ uuid, err: failure }, `A LEG MAY HAVE LOST WRITES: ${errorText(failure)}. ${next}`);
  }

  get #retries(): LogDeviceRetry {
    this.#retry ??= new LogDeviceRetry({
      ...this.#about,
      isOpen: () => !this.#closed,
      logger: this.#init.logger,
    });
    return this.#retry;
  }

  get #about(): { uuid: string; device: string | null } {
    const { uuid, device } = this.#init;
    return { uuid, device };
  }

  /** Runs `run` now, or at {@link resume}. */
  whenServing(run: () => void): void {
    if (this.#due === null) run();
    else this.#due.push(run);
  }

  #recordWriteEnd(error: Error | null): void {
    const { logger, cannotWrite } = this.#init;
    if (error !== null && !this.#writeFails) logger.error({ ...this.#about, err: error }, cannotWrite);
    else if (error === null && this.#writeFails) logger.warn(this.#about, WRITTEN_AGAIN);
    this.#writeFails = error !== null;
  }

  /** Checks which legs the image describes. Never rejects. */
  async #check(image: Uint8Array, parameters: LogParameters, legs: Legs): Promise<ImageSubject | null> {
    const { uuid, logger } = this.#init;
    try {
      return await checkImage(image, parameters, uuid, legs, (found) =>
        logger.info(
          { uuid, found },
          'nothing tells whether these legs are those of the log: they were compared',
        ),
      );
    } catch (error) {
      logger.warn({ uuid, err: error }, 'the legs cannot be probed: the log is trusted as it is');
      return null;
    }
  }

  #judge(table: IoTable | null, error: Error | null, mirror: MapperDevice | null): LegsOutcome {
    const failure = error ?? (mirror === null ? null : (table?.failureOf(mirror) ?? null));
    const isFirst = !this.#legsFail;
    this.#legsFail = failure !== null;
    if (failure === null) return 'flushed';
    table?.legs?.invalidate();
    if (table !== null) table.counters.legFlushFailures++;
    this.#init.onFailedFlush?.(failure);
    if (mayHaveLostWrites(failure)) {
      const isNew = isFirst || !this.#init.knowsOfLoss();
      const logLoss = (): void => {
        if (isNew) this.logLostWrites(failure);
      };
      (this.#init.onLoss ?? ((now) => now()))(logLoss);
      return 'lost';
    }
    if (isFirst) {
      this.#init.logger.warn(
        { uuid: this.#init.uuid, err: failure },
        'legs cannot be flushed: cleared regions stay dirty on the log, which costs their resync after a crash and nothing else',
      );
    }
    return 'missed';
  }
}

function noTable(end: (error: Error) => void): void {
  setImmediate(() => end(new Error('no table of the log is left')));
}
