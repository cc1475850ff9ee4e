import { errorText, retry } from '@dmlog/base';
import { subjectOf } from '@dmlog/block-device/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import { isLvmUuid, mapperUuidOf, mirrorNameOf } from '@dmlog/device-mapper/internal';
import {
  describes,
  LEG_PROBE_MS,
  type LossPlan,
  legName,
  missingLegs,
  planLoss,
  planStart,
  staleInTable,
  withFailed,
  withFirstAlone,
} from '@dmlog/legs/internal';
import type { RecordedLeg, RecordedLegs, SyncMode } from '@dmlog/log';
import { type ImageDoubt, isCopying, wholeLegs } from '@dmlog/log/internal';
import { NO_TABLE_LOCK, type TableLock } from '@dmlog/mirrors/internal';
import type { Logger } from '../base/logging.js';
import { DmsetupShell, dmsetupOnThread } from '../devices/dmsetup-shell.js';
import { hidesFailures } from '../devices/mirror-events.js';
import { findLiveMirror, withQuickCommands } from '../devices/quick-commands.js';
import { DAEMON_TABLE_LOCK, withDaemonLock } from '../devices/table-lock.js';
import { permitted } from '../devices/table-permits.js';
import { AbandonedTable } from './abandoned-table.js';
import { type DmsetupPair, stopStart } from './block-stale-start.js';
import { LegReturns, stayingLegs } from './leg-returns.js';
import { byLabels, type LegSearch, SEARCH } from './leg-search.js';
import { doubtDeadFirst, probeLegs, withProvenSurvivor } from './probe-legs.js';
import {
  deviceOf,
  dropLogDevice,
  readLegHealth,
  reloadWithLegs,
  surveyTable,
  waitsWithMissingLeg,
  withLogInMemory,
} from './tables.js';
import type { WatchedMirror } from './watched-mirror.js';
import { planRightFirst, withUnreadLast } from './wrong-first.js';

/** The delay after a reload that failed. */
export const RETRY_MS = 2000;
/** The delay after a reload that collided with another one, which ends soon. */
const BUSY_MS = 100;

interface FailoverParts {
  /**
   * Used while a mirror is being resumed. `ask` runs queries; `act` runs commands that block until RESUME is
   * answered. Neither waits for the other, nor for the failover's reloads.
   */
  readonly duringResume?: DmsetupPair;
  /** The failover closes these when it is closed. */
  readonly shells?: readonly DmsetupShell[];
  readonly lock?: TableLock | undefined;
  /** Finds the mirror's device sooner than a list of all tables does. */
  readonly findLive?: typeof findLiveMirror;
}

interface Watch {
  /** The log of the live table. */
  mirror: WatchedMirror;
  isBusy: boolean;
  /** A failure is on record, and the reload without that leg is under way. */
  isDropping: boolean;
  /** A leg may have failed since the last check. */
  isSuspect: boolean;
  /** When the suspicion began. */
  suspectSince: number;
  /** Called if all legs seem to work after all. */
  onNoFailure: (() => void) | null;
  timer: NodeJS.Timeout | null;
  readonly returns: LegReturns;
  isStuck: boolean;
  readonly abandoned: AbandonedTable;
}

/**
 * Reloads tables to keep a mirror running when a leg dies, and to take the leg back when it works again.
 * @dmlog/legs decides; this class acts. It runs in the background, and never blocks an answer to the kernel.
 */
export class LegFailover {
  readonly #shells: readonly DmsetupShell[];
  readonly #run: Dmsetup;
  readonly #duringResume: DmsetupPair;
  readonly #lock: TableLock;
  readonly #findLive: FailoverParts['findLive'];
  readonly #logger: Logger;
  readonly #search: LegSearch;
  readonly #watches = new Map<string, Watch>();
  #isClosed = false;

  constructor(
    run: Dmsetup,
    logger: Logger,
    search: LegSearch = SEARCH,
    {
      duringResume = { ask: run, act: run },
      shells = [],
      lock = NO_TABLE_LOCK,
      findLive,
    }: FailoverParts = {},
  ) {
    this.#shells = shells;
    this.#lock = lock;
    this.#findLive = findLive;
    this.#run = run;
    this.#duringResume = duringResume;
    this.#logger = logger;
    this.#search = search;
  }

  /** A leg of the mirror may have failed. Cheap. Calls `onNoFailure` if the kernel shows no failed leg. */
  suspect(mirror: WatchedMirror, onNoFailure: (() => void) | null = null): void {
    if (mirror.facts.isHeld) return;
    // A replaced table must not take the watch from the live one: its DTR would end that watch.
    if (!mirror.isLive && this.#watches.get(mirror.uuid)?.mirror.isLive === true) return;
    // A mirror cannot go on without its last leg.
    const isFutile = (mirror.recorded?.inTable ?? 0) < 2 && mirror.hasDroppedLog !== true;
    if (this.#isClosed || isFutile) return onNoFailure?.();
    const watch = this.#watchOf(mirror);
    watch.onNoFailure = onNoFailure ?? watch.onNoFailure;
    if (!watch.isSuspect && !watch.isBusy) watch.suspectSince = performance.now();
    watch.isSuspect = true;
    if (watch.isDropping && mirror.acknowledgesFailed === true) void this.#recordDuringReload(mirror);
    this.#work(watch);
  }

  /**
   * Without `handle_errors` a failed write waits only for its record, and a reload that is under way waits for that
   * write. So a further failure is recorded beside the reload. Never rejects.
   */
  async #recordDuringReload(mirror: WatchedMirror): Promise<void> {
    const { ask } = this.#duringResume;
    try {
      const device = await deviceOf(ask, mirror.uuid);
      if (device === null || !hidesFailures(device.lines)) return;
      const seen = await readLegHealth(ask, device, mirror.uuid);
      const plan = mirror.recorded && planLoss(seen, mirror.recorded, false, seconds());
      if (plan?.kind !== 'leave' || (await mirror.record(plan.record))) mirror.failuresRecorded();
    } catch (error) {
      this.#logger.debug({ uuid: mirror.uuid, err: error }, 'the letters of a mirror cannot be read');
    }
  }

  /** The mirror has a new table, or this process has restored its log. */
  resumed(mirror: WatchedMirror): void {
    if (this.#isClosed) return;
    const { hasWrongFirst, former } = mirror.facts;
    if (hasWrongFirst) return this.#later(this.#watchOf(mirror), former.isRetry ? RETRY_MS : BUSY_MS);
    if (mirror.recorded === null) return;
    for (const shell of this.#shells) shell.prepare();
    const known = this.#watches.get(mirror.uuid);
    if (known !== undefined) {
      known.mirror = mirror;
      known.isStuck = false;
      // The suspicion concerned the previous table.
      known.isSuspect = false;
      known.onNoFailure = null;
    }
    if (missingLegs(mirror.recorded).length > 0) this.#later(this.#watchOf(mirror), LEG_PROBE_MS);
    if (mirror.hasDroppedLog === true) this.suspect(mirror);
  }

  /**
   * Discovers the legs of a mirror with a core log, and whether the mirror may begin with them. Resolves when
   * RESUME may be answered; never rejects.
   *
   * @param start how the table begins. Null: it was in use before this process.
   */
  async learn(mirror: WatchedMirror, start: SyncMode | null = null): Promise<void> {
    const { memory, uuid } = mirror;
    const isWhole = mirror.isInSync || mirror.facts.wasWhole;
    const isJudged = start === null && mirror.facts.hasWrongFirst && !mirror.facts.isHeld;
    if (memory == null || memory.legs !== null || isJudged || this.#isClosed) return;
    try {
      const found = await surveyTable(this.#duringResume.ask, uuid, this.#search.look);
      if (found === null || isLvmUuid(await mapperUuidOf(this.#duringResume.ask, found.name))) return;
      if (start === null && mirror.facts.isHeld) {
        // A table is held only if all its legs are complete. The next table has to know that.
        mirror.facts.inherited ??= completeLegsOf(subjectOf(found.legs, memory.saved));
        return;
      }
      mirror.facts.inherited = mirror.previousLegs ?? null;
      const before = memory.saved ?? mirror.previousLegs ?? null;
      // The previous daemon may have died between RESUME and its record.
      const recordsResync = start !== null || !(isWhole || mirror.beginsInSync === true);
      const subject = { ...subjectOf(found.legs, before), recordsResync };
      memory.identify(mirrorNameOf(found.name), subject.devices);
      const { saved } = memory;
      const plan = planStart(start === 'sync' || saved?.stamp !== undefined ? null : saved, subject, isWhole);
      if (plan.kind === 'refuse' || plan.legs.inTable === 1) mirror.withholdResync?.();
      if (plan.kind === 'refuse') return await this.refuse(mirror, plan.doubt);
      const dead = start === 'default' ? await doubtDeadFirst(mirror.previousLegs ?? null, subject) : null;
      if (dead !== null) return this.demote(mirror, dead);
      await retry(
        () => memory.record(plan.legs),
        () => mirror.isLive,
      );
      mirror.acknowledgesFailed = found.legs.some(({ holdsWrites }) => holdsWrites === false);
      this.resumed(mirror);
      // A leg that became stale after its table was whole is being dropped. A table without it may be on its way.
      const dropped = mirror.facts.wasWhole && start === null ? staleInTable(plan.legs) : [];
      for (const deviceNumber of dropped) mirror.failLeg?.(deviceNumber);
      if (mirror.isInSync && dropped.length === 0) this.synced(mirror);
    } catch (error) {
      this.#logger.warn(
        { uuid, err: error },
        'the legs of a mirror cannot be probed: it does not go on by itself when one dies',
      );
    }
  }

  /**
   * Unless the mirror's device is suspended, calls `onResumed` and then has the kernel ask the log of the live
   * table for its status. Never rejects.
   */
  async askLiveLog(uuid: string, onResumed: () => void): Promise<void> {
    try {
      const device = await deviceOf(this.#duringResume.ask, uuid);
      if (device === null || device.state === 'busy') return;
      onResumed();
      await this.#duringResume.ask(['status', '--noflush', device.name]);
    } catch (error) {
      this.#logger.warn(
        { uuid, err: error },
        'a mirror cannot be queried: its resync waits for its next I/O',
      );
    }
  }

  /** Call it when a mirror with a core log has come into sync. */
  synced(mirror: WatchedMirror): void {
    const legs = mirror.recorded;
    if (this.#isClosed || legs === null || !mirror.isLive) return;
    if (!isCopying(legs)) return mirror.facts.recordWhole();
    // Copied data may still be in a volatile cache.
    this.#search.flush(legs.devices.slice(0, legs.inTable)).then(
      async () => {
        const isUnchanged = mirror.recorded === legs && mirror.memory?.isWriting !== true;
        if (!mirror.isLive || !mirror.isInSync || !isUnchanged) return;
        mirror.facts.recordWhole();
        await mirror.record(wholeLegs(legs));
      },
      (error: unknown) => this.#logger.debug({ uuid: mirror.uuid, err: error }, 'legs cannot be flushed'),
    );
  }

  /**
   * The mirror is being resumed, and its first leg lacks acknowledged data. Resolves when RESUME may be
   * answered; never rejects.
   */
  async refuse(mirror: WatchedMirror, doubt: ImageDoubt): Promise<void> {
    const { reason: why, rightFirst = null } = doubt;
    mirror.facts.recordWrongFirst(doubt);
    const isRemoved = await stopStart(
      this.#duringResume,
      this.#logger,
      {
        uuid: mirror.uuid,
        why,
        rightFirst,
        waits: mirror.facts.isFirstStale,
        isLabelled: mirror.labelled !== undefined,
      },
      true,
    );
    if (!isRemoved && mirror.facts.hasWrongFirst) this.resumed(mirror);
  }

  /** The mirror is being resumed, and its first leg is dead. */
  demote(mirror: WatchedMirror, doubt: ImageDoubt): void {
    this.#logger.warn(
      { uuid: mirror.uuid },
      `${doubt.reason}: ${doubt.rightFirst === undefined ? 'writes wait until one works' : 'the mirror gets a table with another leg first'}`,
    );
    mirror.facts.recordWrongFirst(doubt);
    this.resumed(mirror);
  }

  /** The kernel has destroyed the log. */
  gone(mirror: WatchedMirror): void {
    const watch = this.#watches.get(mirror.uuid);
    if (watch?.mirror !== mirror || watch.isBusy) return;
    if (watch.timer !== null) clearTimeout(watch.timer);
    this.#watches.delete(mirror.uuid);
  }

  /** No further reload begins. */
  close(): void {
    this.#isClosed = true;
    for (const shell of this.#shells) shell.close();
    for (const { timer } of this.#watches.values()) if (timer !== null) clearTimeout(timer);
  }

  #watchOf(mirror: WatchedMirror): Watch {
    const known = this.#watches.get(mirror.uuid);
    if (known !== undefined) {
      known.mirror = mirror;
      return known;
    }
    const watch: Watch = {
      mirror,
      isBusy: false,
      isDropping: false,
      isSuspect: false,
      suspectSince: 0,
      onNoFailure: null,
      timer: null,
      returns: new LegReturns(byLabels(this.#search, mirror.labelled), this.#logger, mirror.uuid),
      isStuck: false,
      abandoned: new AbandonedTable(),
    };
    this.#watches.set(mirror.uuid, watch);
    return watch;
  }

  #later(watch: Watch, ms: number): void {
    if (this.#isClosed || (watch.timer !== null && ms >= LEG_PROBE_MS)) return;
    if (watch.timer !== null) clearTimeout(watch.timer);
    watch.timer = setTimeout(() => {
      watch.timer = null;
      this.#work(watch);
    }, ms);
    watch.timer.unref();
  }

  #work(watch: Watch): void {
    if (watch.isBusy || this.#isClosed) return;
    watch.isBusy = true;
    const isSuspect = watch.isSuspect;
    watch.isSuspect = false;
    const work = watch.mirror.facts.hasWrongFirst
      ? this.#reorder(watch)
      : isSuspect
        ? this.#dropDeadLegs(watch)
        : this.#takeBack(watch);
    work
      .catch((error: unknown) => {
        this.#logger.error(
          { uuid: watch.mirror.uuid, err: error },
          `the table of a mirror with a failed device could not be reloaded: ${errorText(error)}; it is tried again`,
        );
        watch.abandoned.isRuledOut = false;
        return RETRY_MS;
      })
      .then((nextMs) => {
        watch.isBusy = watch.isDropping = false;
        // Work that was put off keeps its suspicion for the next attempt.
        if (nextMs !== null && isSuspect) watch.isSuspect = true;
        const { recorded: legs } = watch.mirror;
        if (nextMs !== null) this.#later(watch, nextMs);
        else if (watch.isSuspect) this.#work(watch);
        else if (watch.mirror.facts.hasWrongFirst && watch.mirror.isLive) this.#later(watch, RETRY_MS);
        else if (
          legs !== null &&
          (missingLegs(legs).length > 0 || (watch.abandoned.isPending && watch.mirror.isLive))
        )
          this.#later(watch, LEG_PROBE_MS);
      });
  }

  /** Runs `reload` under the table lock. False: it was not done, or the mirror has another table by then. */
  #withLock(mirror: WatchedMirror, reload: () => Promise<boolean>): Promise<boolean> {
    return withDaemonLock(this.#lock, this.#logger, mirror.uuid, async () => mirror.isLive && reload());
  }

  /** Replaces a table that has the wrong leg first. */
  async #reorder({ mirror, abandoned }: Watch): Promise<number | null> {
    const reload = mirror.isLive ? await planRightFirst(this.#run, this.#search, mirror) : null;
    const found = reload && (await abandoned.deviceOf(this.#run, mirror.uuid, true));
    if (reload === null || found === null) return null;
    return (await this.#withLock(mirror, () => reload(found))) ? null : BUSY_MS;
  }

  /** Drops the legs that have failed. Returns the delay until the next attempt, or null if none is needed. */
  async #dropDeadLegs(watch: Watch): Promise<number | null> {
    const { mirror } = watch;
    const { recorded, uuid } = mirror;
    if (!mirror.isLive || recorded === null) return null;
    const below = mirror.logDevice ?? recorded.devices[0]?.deviceNumber ?? '';
    const found =
      (await this.#findLive?.(this.#run, uuid, below)) ??
      (await watch.abandoned.deviceOf(this.#run, uuid, true));
    if (found === null) return null;
    const seen = withFailed(await readLegHealth(this.#run, found, uuid), mirror.failedLegs ?? []);
    const planWithout = (failed: readonly string[]): LossPlan =>
      planLoss(withFailed(seen, failed), mirror.recorded ?? recorded, mirror.isInSync, seconds());
    let plan = planLoss(seen, recorded, mirror.isInSync, seconds());
    if (plan.kind === 'none' && describes(recorded, seen))
      plan = planLoss(
        await probeLegs(recorded, this.#search.flush),
        mirror.recorded ?? recorded,
        mirror.isInSync,
        seconds(),
      );
    if (plan.kind === 'none') {
      // Such a leg works again, but may have lost its cache. It must serve no read, and be no source.
      const without = planWithout(mirror.unflushedLegs ?? []);
      if (without.kind === 'leave') plan = without;
    }
    const wouldLeave = plan.kind === 'leave';
    plan = await withProvenSurvivor(plan, this.#search, planWithout);
    // Another table has come meanwhile.
    if (watch.mirror !== mirror) return null;
    const name = mirrorNameOf(found.name);
    const about = { uuid, mirror: name };
    const { onNoFailure } = watch;
    watch.onNoFailure = null;
    if (plan.kind !== 'leave') mirror.failuresRecorded();
    if (plan.kind !== 'leave' && !watch.isSuspect)
      mirror.lettersRead?.(seen.some(({ health }) => health === 'D'));
    if (plan.kind === 'none') {
      const legs = await withUnreadLast(this.#search, mirror, seen);
      if (legs !== null)
        return (await this.#withLock(mirror, () => reloadWithLegs(this.#run, found, uuid, legs)))
          ? null
          : BUSY_MS;
      onNoFailure?.();
      if (mirror.hasDroppedLog !== true) return null;
      return (await this.#withLock(mirror, () => dropLogDevice(this.#run, found, mirror))) ? null : BUSY_MS;
    }
    const dead = namesOf(plan.dead);
    if (plan.kind === 'stuck') {
      if (!watch.isStuck)
        this.#logger.error(
          about,
          `LEG ${dead} IS DEAD, and no other leg has all data: writes to ${name} ${plan.dead.length < seen.length ? 'wait' : 'fail'}. Repair it, then: dmlogctl recover ${name}`,
        );
      watch.isStuck = true;
      // The survivor may work again, as the kernel has seen no failure of it. So may a leg that has only failed reads.
      return wouldLeave || mirror.keepUnreadable?.() === true ? RETRY_MS : null;
    }
    const record = hidesFailures(found.lines) ? withFirstAlone(plan.record, seconds()) : plan.record;
    // The next start must know of the dead leg. So record it before a write is acknowledged without the leg.
    if (!(await mirror.record(record))) return RETRY_MS;
    mirror.failuresRecorded(true);
    watch.isDropping = true;
    const device = mirror.hasDroppedLog === true ? withLogInMemory(found, uuid) : found;
    const { legs } = plan;
    if (!(await this.#withLock(mirror, () => reloadWithLegs(this.#run, device, uuid, legs)))) return BUSY_MS;
    for (const leg of plan.dead) watch.returns.failed(leg);
    this.#logger.error(
      { ...about, dead, afterMs: Math.round(performance.now() - watch.suspectSince) },
      `LEG ${dead} IS DEAD: ${name} goes on with ${namesOf(plan.legs)}${plan.legs.length === 1 ? ' alone, so what it holds exists once' : ''}. If the leg works again, it is taken back and gets what it missed; if it is dead: dmlogctl leg replace ${name} <old> <new>`,
    );
    return null;
  }

  /**
   * An earlier daemon's load can end after this daemon has checked. The inactive table would hide a leg that
   * it holds.
   */
  async #mayHaveAbandoned({ abandoned, mirror }: Watch, recorded: RecordedLegs): Promise<boolean> {
    if (missingLegs(recorded).length === 0) return abandoned.isPending;
    if (!abandoned.isRuledOut) return true;
    return (
      mirror.hasWaitingTable === true &&
      waitsWithMissingLeg(this.#run, mirror.uuid, recorded, this.#search.look)
    );
  }

  /** Searches for missing legs, and takes back those that are due. */
  async #takeBack(watch: Watch): Promise<number | null> {
    const { mirror } = watch;
    const { recorded, uuid } = mirror;
    if (!mirror.isLive || recorded === null) return null;
    if (await this.#mayHaveAbandoned(watch, recorded)) await watch.abandoned.deviceOf(this.#run, uuid, false);
    if (missingLegs(recorded).length === 0) return null;
    const back = await watch.returns.due(mirror, recorded);
    if (back.length === 0) return LEG_PROBE_MS;
    // The next table copies from its first leg, and calls all others stale. That leg may have died unseen.
    const probed = await probeLegs(recorded, this.#search.flush);
    if (probed.length === 0) return LEG_PROBE_MS;
    if (probed.some(({ health }) => health !== 'A')) watch.isSuspect = true;
    const found = await watch.abandoned.deviceOf(this.#run, uuid, false);
    if (found === null || watch.isSuspect || watch.mirror !== mirror) return null;
    const staying = stayingLegs(recorded);
    const reload = async () =>
      !watch.isSuspect &&
      reloadWithLegs(this.#run, found, uuid, [...staying, ...back], () => watch.returns.verify(back));
    if (!(await this.#withLock(mirror, reload))) return watch.isSuspect ? null : RETRY_MS;
    const name = mirrorNameOf(found.name);
    this.#logger.warn(
      { uuid, mirror: name, legs: namesOf(back) },
      `leg ${namesOf(back)} of ${name} is back: it gets what was written without it`,
    );
    return null;
  }
}

const seconds = (): number => Math.floor(Date.now() / 1000);

const completeLegsOf = ({ devices, boot }: ReturnType<typeof subjectOf>): RecordedLegs => ({
  devices: devices.map((leg) => ({ ...leg, staleSince: null, isNew: false })),
  inTable: devices.length,
  boot,
});

const namesOf = (legs: readonly RecordedLeg[]): string => legs.map(legName).join(' and ');

/** `dmsetup` replaces the program. With `openStore` the devices are not the system's, and are not tested. */
export function openLegFailover(
  {
    dmsetup,
    tableLock,
    openStore,
    legDevices,
  }: {
    readonly dmsetup?: Dmsetup;
    readonly tableLock?: TableLock;
    readonly openStore?: unknown;
    readonly legDevices?: LegSearch;
  },
  logger: Logger,
): LegFailover {
  const search = legDevices ?? (openStore === undefined ? SEARCH : { ...SEARCH, fails: async () => false });
  if (dmsetup !== undefined) return new LegFailover(permitted(dmsetup), logger, search, { lock: tableLock });
  const [shell, queryShell] = [new DmsetupShell(), new DmsetupShell()];
  const duringResume = { ask: queryShell.run, act: permitted(dmsetupOnThread) };
  return new LegFailover(withQuickCommands(permitted(shell.run)), logger, search, {
    duringResume,
    findLive: findLiveMirror,
    shells: [shell, queryShell],
    lock: DAEMON_TABLE_LOCK,
  });
}
