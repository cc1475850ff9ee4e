import { type Dmsetup, isLvmUuid, mapperUuidOf, mirrorNameOf } from '@dmlog/device-mapper';
import { type ImageDoubt, isCopying, type RecordedLeg, type SyncMode, wholeLegs } from '@dmlog/log';
import type { Logger } from '../base/logging.js';
import type { DmsetupShell } from '../device/dmsetup-shell.js';
import { reason } from '../device/errors.js';
import { subjectOf } from '../device/leg-survey.js';
import { NO_TABLE_LOCK, type TableLock } from '../device/table-lock.js';
import { LOOK_MS } from './comebacks.js';
import { doubtDeadFirst } from './dead-first.js';
import { leaveLogDevice, withLogInMemory } from './failed-log.js';
import { inTurn } from './in-turn.js';
import { insist } from './insist.js';
import type { KeptMirror } from './kept-mirror.js';
import { LeftTable } from './left-table.js';
import { LegReturns } from './leg-returns.js';
import { describes, missingLegs, planLoss, withFailed } from './plan.js';
import { probeLegs, withProvenSurvivor } from './probe.js';
import { type Beside, stopStart } from './refusal.js';
import { type LegSearch, SEARCH } from './search.js';
import { planStart } from './start-plan.js';
import { deviceOf, exchangeLegs, lookAtLegs, putFirst, surveyTable } from './tables.js';
import { legName } from './words.js';

/** After an exchange that failed, the next attempt comes this much later. */
export const RETRY_MS = 2000;
/** The same after an exchange that met another one, which ends soon. */
const BUSY_MS = 100;

interface KeeperParts {
  /**
   * Used while a mirror is being resumed. `ask` runs queries; `act` runs commands that block until RESUME is
   * answered. Neither waits for the other, nor for the keeper's exchanges.
   */
  readonly beside?: Beside;
  /** Ended with the keeper. */
  readonly shells?: readonly DmsetupShell[];
  readonly lock?: TableLock | undefined;
}

interface Care {
  /** The log of the live table. */
  mirror: KeptMirror;
  isBusy: boolean;
  /** A leg may have failed since the last look. */
  isSuspect: boolean;
  /** Since when. */
  suspectSince: number;
  /** Called where all legs seem to work all the same. */
  otherwise: (() => void) | null;
  timer: NodeJS.Timeout | null;
  readonly returns: LegReturns;
  isStuck: boolean;
  readonly left: LeftTable;
}

/**
 * Exchanges tables to keep a mirror going when a leg dies, and to take the leg back when it works again.
 * `plan.ts` and `comebacks.ts` decide; this class acts. It runs beside the answers to the kernel, and does
 * not block them.
 */
export class LegKeeper {
  readonly #shells: readonly DmsetupShell[];
  readonly #run: Dmsetup;
  readonly #beside: Beside;
  readonly #lock: TableLock;
  readonly #logger: Logger;
  readonly #search: LegSearch;
  readonly #cares = new Map<string, Care>();
  #isClosed = false;

  constructor(
    run: Dmsetup,
    logger: Logger,
    search: LegSearch = SEARCH,
    { beside = { ask: run, act: run }, shells = [], lock = NO_TABLE_LOCK }: KeeperParts = {},
  ) {
    this.#shells = shells;
    this.#lock = lock;
    this.#run = run;
    this.#beside = beside;
    this.#logger = logger;
    this.#search = search;
  }

  /** A leg of the mirror may have failed. Cheap. Calls `otherwise` if the kernel shows no failed leg. */
  suspect(mirror: KeptMirror, otherwise: (() => void) | null = null): void {
    // A mirror cannot go on without its last leg.
    const isFutile = (mirror.recorded?.inTable ?? 0) < 2 && mirror.hasLeftLog !== true;
    if (this.#isClosed || isFutile) return otherwise?.();
    const care = this.#careOf(mirror);
    care.otherwise = otherwise ?? care.otherwise;
    if (!care.isSuspect && !care.isBusy) care.suspectSince = performance.now();
    care.isSuspect = true;
    this.#work(care);
  }

  /** The mirror has another table, or this process has found it again. */
  resumed(mirror: KeptMirror): void {
    if (this.#isClosed) return;
    if (mirror.facts.rightFirst !== null) return this.#later(this.#careOf(mirror), BUSY_MS);
    if (mirror.recorded === null) return;
    for (const shell of this.#shells) shell.prepare();
    const known = this.#cares.get(mirror.uuid);
    if (known !== undefined) {
      known.mirror = mirror;
      known.isStuck = false;
      // The suspicion concerned the previous table.
      known.isSuspect = false;
      known.otherwise = null;
    }
    if (missingLegs(mirror.recorded).length > 0) this.#later(this.#careOf(mirror), LOOK_MS);
    if (mirror.hasLeftLog === true) this.suspect(mirror);
  }

  /**
   * Finds out the legs of a mirror with a core log, and whether the mirror may begin with them. Resolves when
   * RESUME may be answered; never rejects.
   *
   * @param start how the table begins. Null: it was in use before this process.
   */
  async learn(mirror: KeptMirror, start: SyncMode | null = null): Promise<void> {
    const { memory, uuid } = mirror;
    const isWhole = mirror.isInSync || mirror.facts.wasWhole;
    if (memory == null || memory.legs !== null || mirror.facts.rightFirst !== null || this.#isClosed) return;
    try {
      const found = await surveyTable(this.#beside.ask, uuid, this.#search.look);
      if (found === null || isLvmUuid(await mapperUuidOf(this.#beside.ask, found.name))) return;
      const before = memory.note ?? mirror.previousLegs ?? null;
      const subject = { ...subjectOf(found.legs, before), recordsResync: start !== null };
      memory.identify(mirrorNameOf(found.name), subject.devices);
      const { note } = memory;
      const plan = planStart(start === 'sync' || note?.stamp !== undefined ? null : note, subject, isWhole);
      if (plan.kind === 'refuse' || plan.legs.inTable === 1) mirror.withhold?.();
      if (plan.kind === 'refuse') return await this.refuse(mirror, plan.doubt);
      const dead = start === 'default' ? await doubtDeadFirst(mirror.previousLegs ?? null, subject) : null;
      if (dead !== null) return this.demote(mirror, dead);
      await insist(
        () => memory.record(plan.legs),
        () => mirror.isLive,
      );
      mirror.acknowledgesFailed = found.legs.some(({ holdsWrites }) => holdsWrites === false);
      this.resumed(mirror);
      if (mirror.isInSync) this.synced(mirror);
    } catch (error) {
      this.#logger.warn(
        { uuid, err: error },
        'the legs of a mirror cannot be looked at: it does not go on by itself when one dies',
      );
    }
  }

  /**
   * Unless the mirror's device is suspended, calls `onResumed` and then has the kernel ask the log of the live
   * table for its status. Never rejects.
   */
  async askLiveLog(uuid: string, onResumed: () => void): Promise<void> {
    try {
      const device = await deviceOf(this.#beside.ask, uuid);
      if (device === null || device.state === 'busy') return;
      onResumed();
      await this.#beside.ask(['status', '--noflush', device.name]);
    } catch (error) {
      this.#logger.warn(
        { uuid, err: error },
        'a mirror cannot be looked at: its resync waits for its next I/O',
      );
    }
  }

  /** All is in sync in a mirror whose log is in memory. */
  synced(mirror: KeptMirror): void {
    const legs = mirror.recorded;
    if (this.#isClosed || legs === null || !mirror.isLive) return;
    if (!isCopying(legs)) return mirror.facts.noteWhole();
    // What was copied may be in a cache.
    this.#search.flush(legs.devices.slice(0, legs.inTable)).then(
      async () => {
        const isUnchanged = mirror.recorded === legs && mirror.memory?.isWriting !== true;
        if (!mirror.isLive || !mirror.isInSync || !isUnchanged) return;
        mirror.facts.noteWhole();
        await mirror.record(wholeLegs(legs));
      },
      (error: unknown) => this.#logger.debug({ uuid: mirror.uuid, err: error }, 'legs cannot be flushed'),
    );
  }

  /**
   * The mirror is being resumed, and its first leg lacks acknowledged data. Resolves when RESUME may be
   * answered; never rejects.
   */
  async refuse(mirror: KeptMirror, doubt: ImageDoubt): Promise<void> {
    const { reason: why, rightFirst = null } = doubt;
    mirror.facts.noteWrongFirst(doubt);
    const isRemoved = await stopStart(
      this.#beside,
      this.#logger,
      { uuid: mirror.uuid, why, rightFirst },
      true,
    );
    if (!isRemoved && rightFirst !== null) this.resumed(mirror);
  }

  /** The mirror is being resumed, and its first leg is dead. */
  demote(mirror: KeptMirror, doubt: ImageDoubt): void {
    this.#logger.warn(
      { uuid: mirror.uuid },
      `${doubt.reason}: the mirror gets a table with another leg first`,
    );
    mirror.facts.noteWrongFirst(doubt);
    this.resumed(mirror);
  }

  /** The kernel has given the log up. */
  gone(mirror: KeptMirror): void {
    const care = this.#cares.get(mirror.uuid);
    if (care?.mirror !== mirror || care.isBusy) return;
    if (care.timer !== null) clearTimeout(care.timer);
    this.#cares.delete(mirror.uuid);
  }

  /** Nothing begins any more. */
  close(): void {
    this.#isClosed = true;
    for (const shell of this.#shells) shell.close();
    for (const { timer } of this.#cares.values()) if (timer !== null) clearTimeout(timer);
  }

  #careOf(mirror: KeptMirror): Care {
    const known = this.#cares.get(mirror.uuid);
    if (known !== undefined) {
      known.mirror = mirror;
      return known;
    }
    const care: Care = {
      mirror,
      isBusy: false,
      isSuspect: false,
      suspectSince: 0,
      otherwise: null,
      timer: null,
      returns: new LegReturns(this.#search, this.#logger, mirror.uuid),
      isStuck: false,
      left: new LeftTable(),
    };
    this.#cares.set(mirror.uuid, care);
    return care;
  }

  #later(care: Care, ms: number): void {
    if (this.#isClosed || (care.timer !== null && ms >= LOOK_MS)) return;
    if (care.timer !== null) clearTimeout(care.timer);
    care.timer = setTimeout(() => {
      care.timer = null;
      this.#work(care);
    }, ms);
    care.timer.unref();
  }

  #work(care: Care): void {
    if (care.isBusy || this.#isClosed) return;
    care.isBusy = true;
    const isSuspect = care.isSuspect;
    care.isSuspect = false;
    const work =
      care.mirror.facts.rightFirst !== null
        ? this.#reorder(care)
        : isSuspect
          ? this.#leaveDead(care)
          : this.#takeBack(care);
    work
      .catch((error: unknown) => {
        this.#logger.error(
          { uuid: care.mirror.uuid, err: error },
          `the table of a mirror with a failed device could not be exchanged: ${reason(error)}; it is tried again`,
        );
        care.left.isRuledOut = false;
        return RETRY_MS;
      })
      .then((nextMs) => {
        care.isBusy = false;
        // What could not be done now is still to be done.
        if (nextMs !== null && isSuspect) care.isSuspect = true;
        const { recorded: legs } = care.mirror;
        if (nextMs !== null) this.#later(care, nextMs);
        else if (care.isSuspect) this.#work(care);
        else if (care.mirror.facts.rightFirst !== null && care.mirror.isLive) this.#later(care, RETRY_MS);
        else if (legs !== null && missingLegs(legs).length > 0) this.#later(care, LOOK_MS);
      });
  }

  /** Runs `exchange` under the lock. False: it was not done, or the mirror has another table by then. */
  #inTurn(mirror: KeptMirror, exchange: () => Promise<boolean>): Promise<boolean> {
    return inTurn(this.#lock, this.#logger, mirror.uuid, async () => mirror.isLive && exchange());
  }

  /** Replaces a table that has the wrong leg first. */
  async #reorder({ mirror, left }: Care): Promise<number | null> {
    const { uuid, facts } = mirror;
    const found = mirror.isLive ? await left.deviceOf(this.#run, uuid, true) : null;
    if (found === null) return null;
    const exchange = () => putFirst(this.#run, found, uuid, facts.rightFirst as number, this.#search.look);
    return (await this.#inTurn(mirror, exchange)) ? null : BUSY_MS;
  }

  /** Goes on without legs that have failed. Returns when to look again; null: when something happens. */
  async #leaveDead(care: Care): Promise<number | null> {
    const { mirror } = care;
    const { recorded, uuid } = mirror;
    if (!mirror.isLive || recorded === null) return null;
    const found = await care.left.deviceOf(this.#run, uuid, true);
    if (found === null) return null;
    const seen = withFailed(await lookAtLegs(this.#run, found, uuid), mirror.failedLegs ?? []);
    let plan = planLoss(seen, recorded, mirror.isInSync, seconds());
    if (plan.kind === 'none' && describes(recorded, seen))
      plan = planLoss(
        await probeLegs(recorded, this.#search.flush),
        mirror.recorded ?? recorded,
        mirror.isInSync,
        seconds(),
      );
    const wouldLeave = plan.kind === 'leave';
    plan = await withProvenSurvivor(plan, this.#search, (failed) =>
      planLoss(withFailed(seen, failed), mirror.recorded ?? recorded, mirror.isInSync, seconds()),
    );
    // Another table has come meanwhile.
    if (care.mirror !== mirror) return null;
    const name = mirrorNameOf(found.name);
    const about = { uuid, mirror: name };
    const { otherwise } = care;
    care.otherwise = null;
    if (plan.kind !== 'leave') mirror.failuresNoted();
    if (plan.kind !== 'leave' && !care.isSuspect)
      mirror.lettersRead?.(seen.some(({ health }) => health === 'D'));
    if (plan.kind === 'none') {
      otherwise?.();
      if (mirror.hasLeftLog !== true) return null;
      return (await this.#inTurn(mirror, () => leaveLogDevice(this.#run, found, mirror))) ? null : BUSY_MS;
    }
    const dead = namesOf(plan.dead);
    if (plan.kind === 'stuck') {
      if (!care.isStuck)
        this.#logger.error(
          about,
          `LEG ${dead} IS DEAD, and no other leg has all data: writes to ${name} ${plan.dead.length < seen.length ? 'wait' : 'fail'}. Repair it, then: dmlogctl recover ${name}`,
        );
      care.isStuck = true;
      // The kernel has seen no failure of the survivor, which may work again.
      return wouldLeave ? RETRY_MS : null;
    }
    // The next start must know of the dead leg. So record it before a write is acknowledged without the leg.
    if (!(await mirror.record(plan.record))) return RETRY_MS;
    mirror.failuresNoted();
    const device = mirror.hasLeftLog === true ? withLogInMemory(found, uuid) : found;
    const { legs } = plan;
    if (!(await this.#inTurn(mirror, () => exchangeLegs(this.#run, device, uuid, legs)))) return BUSY_MS;
    for (const leg of plan.dead) care.returns.failed(leg);
    this.#logger.error(
      { ...about, dead, afterMs: Math.round(performance.now() - care.suspectSince) },
      `LEG ${dead} IS DEAD: ${name} goes on with ${namesOf(plan.legs)}${plan.legs.length === 1 ? ' alone, so what it holds exists once' : ''}. If the leg works again, it is taken back and gets what it missed; if it is dead: dmlogctl leg replace ${name} <old> <new>`,
    );
    return null;
  }

  /** Looks for legs that the mirror goes on without. */
  async #takeBack(care: Care): Promise<number | null> {
    const { mirror } = care;
    const { recorded, uuid } = mirror;
    if (!mirror.isLive || recorded === null) return null;
    if (missingLegs(recorded).length === 0) return null;
    if (!care.left.isRuledOut) await care.left.deviceOf(this.#run, uuid, false);
    const back = await care.returns.due(mirror, recorded);
    if (back.length === 0) return LOOK_MS;
    // The next table copies from its first leg, and calls all others stale. That leg may have died unseen.
    const probed = await probeLegs(recorded, this.#search.flush);
    if (probed.length === 0) return LOOK_MS;
    if (probed.some(({ health }) => health !== 'A')) care.isSuspect = true;
    const found = await care.left.deviceOf(this.#run, uuid, false);
    if (found === null || care.isSuspect || care.mirror !== mirror) return null;
    const staying = recorded.devices.slice(0, recorded.inTable);
    const exchange = async () =>
      !care.isSuspect && exchangeLegs(this.#run, found, uuid, [...staying, ...back]);
    if (!(await this.#inTurn(mirror, exchange))) return care.isSuspect ? null : RETRY_MS;
    const name = mirrorNameOf(found.name);
    this.#logger.warn(
      { uuid, mirror: name, legs: namesOf(back) },
      `leg ${namesOf(back)} of ${name} is back: it gets what was written without it`,
    );
    return null;
  }
}

const seconds = (): number => Math.floor(Date.now() / 1000);

const namesOf = (legs: readonly RecordedLeg[]): string => legs.map(legName).join(' and ');
