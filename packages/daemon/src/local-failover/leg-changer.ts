import { type Dmsetup, type LiveDevice, reloadDevice } from '@dmlog/device-mapper';
import { mirrorNameOf } from '@dmlog/device-mapper/internal';
import {
  canSpare,
  emptyReport,
  failedInTable,
  hasSameDevices,
  idsOf,
  keyOf,
  type Leg,
  legsAt,
  legsOfRecord,
  type MirrorLegs,
  missingLegs,
  namesOf,
  type Report,
  type SeenLeg,
  situationOfOne,
  withFirstAlone,
  without,
  withStaleOf,
} from '@dmlog/legs/internal';
import type { RecordedLegs } from '@dmlog/log';
import { RECORD_LEGS_MAX } from '@dmlog/log/internal';
import type { TableLock } from '@dmlog/mirrors/internal';
import type { Logger } from '../base/logging.js';
import { hidesFailures } from '../devices/mirror-events.js';
import type { findLiveMirror } from '../devices/quick-commands.js';
import { withDaemonLock } from '../devices/table-lock.js';
import { LegMachine } from '../failover/leg-machine.js';
import { type FailedReadListener, failingLegs } from '../failover/leg-probe.js';
import { byLabels, type LegSearch } from '../failover/leg-search.js';
import { logAdded, logDropped } from '../failover/messages.js';
import {
  isBeingReplaced,
  readLegHealth,
  reloadWithLegs,
  waitsWithMissingLeg,
  withLogInMemory,
} from '../failover/tables.js';
import { AbandonedTable } from './abandoned-table.js';
import { inTableOrder, planCompleteFirst, withUnreadLast } from './first-leg-order.js';
import { LegReturns } from './leg-returns.js';
import { failsTest, flushLeg } from './probe-legs.js';
import { lacksDevice, mayAwaitWitness, type WatchedMirror } from './watched-mirror.js';

/** The delay after a reload that failed. */
export const RETRY_MS = 2000;
/** The delay after a reload that collided with another one, which ends soon. */
export const BUSY_MS = 100;
/** A step for each phase of a change, and one for each leg that fails its test. */
const STEPS_MAX = 3 + RECORD_LEGS_MAX;

/** The delay until the next attempt, or null if none is needed. */
export type RetryMs = number | null;

export interface ChangerParts {
  readonly run: Dmsetup;
  readonly search: LegSearch;
  readonly lock: TableLock;
  /** Finds the mirror's device sooner than a list of all tables does. */
  readonly findLive?: typeof findLiveMirror | undefined;
  readonly onFailedRead: FailedReadListener;
  readonly logger: Logger;
}

/** What can change while a change of legs is under way. */
export interface Suspicion {
  /** The log of the live table. */
  readonly mirror: WatchedMirror;
  /** A leg may have failed since the last check. */
  isSuspect: boolean;
  /** When the suspicion began. */
  readonly suspectSince: number;
  /** Called if all legs seem to work after all. */
  onNoFailure: (() => void) | null;
}

/** Tests the legs that `next` keeps. Resolves with the ids of those that fail, or with null to give up. */
type HaltTest = (next: MirrorLegs) => Promise<string[] | null>;

/** Calls `verify` between the load and the resume. False: another process is changing the device. */
type Reload = (verify: () => Promise<void>) => Promise<boolean>;

/** The table for which a reload was planned is not live any more. */
class TableReplaced extends Error {}

/**
 * Reports to the state machine of legs for one local mirror, as a group of one, and gives the mirror the table that it
 * chooses. A halt needs no suspend here: the kernel holds a failed write until the next table.
 */
export class LegChanger {
  /** A failure is on record, and the reload without that leg is under way. The caller resets it. */
  isDropping = false;
  /** The operator was told that no leg can be dropped. The caller resets it for each table. */
  isStuck = false;
  readonly abandoned = new AbandonedTable();
  readonly #parts: ChangerParts;
  readonly #watch: Suspicion;
  readonly #returns: LegReturns;
  readonly #machine: LegMachine;

  constructor(parts: ChangerParts, watch: Suspicion) {
    const { labelled, uuid } = watch.mirror;
    this.#parts = parts;
    this.#watch = watch;
    const logged = { uuid, logger: parts.logger };
    this.#returns = new LegReturns(byLabels(parts.search, labelled), logged);
    this.#machine = new LegMachine(logged);
  }

  /** Replaces a table that has the wrong leg first. */
  async reorder(): Promise<RetryMs> {
    const { run, search } = this.#parts;
    const { mirror } = this.#watch;
    const reload = mirror.isLive ? await planCompleteFirst(run, search, mirror) : null;
    const device = reload && (await this.abandoned.deviceOf(run, mirror.uuid, true));
    if (reload === null || device === null) return null;
    return (await this.#withLock(mirror, () => reload(device))) ? null : BUSY_MS;
  }

  /** Drops the legs that have failed, or a failed log device. */
  async dropFailed(): Promise<RetryMs> {
    const { run, findLive } = this.#parts;
    const watch = this.#watch;
    const { mirror } = watch;
    const { recorded, uuid } = mirror;
    if (!mirror.isLive || recorded === null) return null;
    const below = mirror.logDevice ?? recorded.devices[0]?.deviceNumber ?? '';
    const device = (await findLive?.(run, uuid, below)) ?? (await this.abandoned.deviceOf(run, uuid, true));
    if (device === null) return null;
    const seen = await readLegHealth(run, device, uuid);
    const { used } = legsOfRecord(recorded);
    const { unsound } = mirror.failures;
    const failed = await this.#findFailed(mirror, recorded, seen);
    const report = { ...reportOf(recorded), failed };
    const testSource: HaltTest = (next) => this.#testSource(mirror, next);
    const next = failed.length === 0 ? null : await this.#decide(mirror, recorded, report, testSource);
    // Another table has come meanwhile.
    if (watch.mirror !== mirror) return null;
    const { onNoFailure } = watch;
    watch.onNoFailure = null;
    if (next !== null) return this.#drop(mirror, device, mirror.recorded ?? recorded, next, unsound);
    const isOnlyUnread = failed.length === 0 && seen.some(({ health }) => health === 'R');
    if (isOnlyUnread) mirror.failures.settleUnread();
    else mirror.failures.settle();
    if (!watch.isSuspect) mirror.lettersRead?.(seen.some(({ health }) => health === 'D'));
    if (failed.length === 0) return this.#keepLegs(mirror, device, seen, onNoFailure);
    const dead = used.filter(({ id }) => report.failed.includes(id));
    this.#logStuck(device, dead, dead.length < seen.length);
    // The survivor may work again, as the kernel has seen no failure of it. So may a leg that has only failed reads.
    return report.failed.length > failed.length || mirror.failures.keepUnreadable() ? RETRY_MS : null;
  }

  /** Searches for missing legs, and takes back those that are due. */
  async takeBack(): Promise<RetryMs> {
    const { run, logger } = this.#parts;
    const watch = this.#watch;
    const { mirror } = watch;
    const { recorded, uuid } = mirror;
    if (!mirror.isLive || recorded === null) return null;
    if (await this.#mayHaveAbandoned(recorded)) await this.abandoned.deviceOf(run, uuid, false);
    if (missingLegs(recorded).length === 0) return null;
    if (mayAwaitWitness(mirror)) return null;
    const found = await this.#returns.find(mirror, recorded);
    const reaches = Object.fromEntries([...found.keys()].map((id) => [id, true]));
    const report = { ...reportOf(recorded), reaches };
    const next = await this.#decide(mirror, recorded, report, () => this.#testTable(mirror, recorded));
    const device = next && (await this.abandoned.deviceOf(run, uuid, false));
    if (next === null || device === null || watch.isSuspect || watch.mirror !== mirror) return null;
    const legs = next.used.map((leg) => found.get(leg.id) ?? leg);
    const back = without(legs, legsOfRecord(recorded).used);
    const reload: Reload = async (verify) =>
      !watch.isSuspect &&
      reloadWithLegs(run, device, uuid, inTableOrder(mirror, legs), () =>
        this.#returns.verify(back).then(verify),
      );
    if (!(await this.#withLock(mirror, reload))) return watch.isSuspect ? null : RETRY_MS;
    logAdded({ uuid, name: mirrorNameOf(device.name), logger }, back);
    return null;
  }

  /** The ids of the legs that have failed. */
  async #findFailed(
    mirror: WatchedMirror,
    recorded: RecordedLegs,
    seen: readonly SeenLeg[],
  ): Promise<string[]> {
    if (!hasSameDevices(recorded, seen)) return [];
    const { used } = legsOfRecord(recorded);
    const named = idsOf(legsAt(used, [...failedInTable(seen, mirror.isInSync), ...mirror.failures.all]));
    const failed = named.length > 0 ? named : ((await this.#findUnflushable(mirror, recorded)) ?? []);
    // Such a leg works again, but may have lost its cache. It must serve no read, and be no source.
    const unflushed = idsOf(legsAt(used, mirror.failures.unflushed));
    const suspects = idsOf(used).filter((id) => failed.includes(id) || unflushed.includes(id));
    return canSpare(legsOfRecord(mirror.recorded ?? recorded), suspects) ? suspects : failed;
  }

  /**
   * Finds dead legs that the kernel's letters do not show: after a failed flush it sets them back to `A` with its next
   * I/O (dm-raid1.c, reset_ms_flags). Null: all legs fail, so the fault may be this process's.
   */
  async #findUnflushable(mirror: WatchedMirror, recorded: RecordedLegs): Promise<string[] | null> {
    const { used } = legsOfRecord(recorded);
    const failed = await failingLegs(used, (leg) => flushLeg(mirror, leg, this.#parts.search.flush));
    return failed.length < used.length ? failed : null;
  }

  /** Restarts the state machine, and steps it until it has chosen the next legs. Null: the legs stay. */
  async #decide(
    mirror: WatchedMirror,
    recorded: RecordedLegs,
    report: Report,
    test: HaltTest,
  ): Promise<MirrorLegs | null> {
    this.#machine.restart();
    for (let step = 0; step < STEPS_MAX; step++) {
      this.#step(legsOfRecord(mirror.recorded ?? recorded), report);
      const { change } = this.#machine.state;
      if (change === null) return null;
      if (change.phase === 'recording') return change.next;
      if (change.phase !== 'halting') continue;
      const failed = await test(change.next);
      if (failed === null) return null;
      report.failed = [...report.failed, ...failed];
      if (failed.length === 0) report.halted = change.id;
    }
    return null;
  }

  /** The caller records a drop. The log of the next table records an added leg. */
  #step(legs: MirrorLegs, report: Report): void {
    const time = { nowMs: performance.now(), seconds: Math.floor(Date.now() / 1000) };
    this.#machine.step(situationOfOne(legs, report, time));
  }

  /** Rule: the survivor proves that it works. */
  async #testSource(mirror: WatchedMirror, { used: [source] }: MirrorLegs): Promise<string[]> {
    return source !== undefined && (await failsTest(mirror, source, this.#parts.search)) ? [source.id] : [];
  }

  /** The next table copies from its first leg, and calls all others stale. That leg may have died unseen. */
  async #testTable(mirror: WatchedMirror, recorded: RecordedLegs): Promise<[] | null> {
    const failed = await this.#findUnflushable(mirror, recorded);
    if (failed?.length === 0) return [];
    if (failed !== null) this.#watch.isSuspect = true;
    return null;
  }

  /** @param known the failures from which `next` was planned. */
  async #drop(
    mirror: WatchedMirror,
    found: LiveDevice,
    recorded: RecordedLegs,
    next: MirrorLegs,
    known: readonly string[],
  ): Promise<RetryMs> {
    const { run, logger } = this.#parts;
    const { uuid } = mirror;
    const planned = withStaleOf(recorded, next);
    const record = hidesFailures(found.lines)
      ? withFirstAlone(planned, Math.floor(Date.now() / 1000))
      : planned;
    // The next start must know of the dead leg. So record it before a write is acknowledged without the leg.
    if (!(await mirror.record(record))) return RETRY_MS;
    // A record that omits a failure leaves only its first leg complete, and that may be the failed one.
    const late = idsOf(
      legsAt(
        next.used,
        mirror.failures.unsound.filter((leg) => !known.includes(leg)),
      ),
    );
    if (late.length > 0 && canSpare(next, late)) return BUSY_MS;
    mirror.failures.settle(true);
    this.isDropping = true;
    const device = mirror.hasDroppedLog === true ? withLogInMemory(found, uuid) : found;
    const legs = inTableOrder(mirror, next.used);
    if (!(await this.#withLock(mirror, (verify) => reloadWithLegs(run, device, uuid, legs, verify))))
      return BUSY_MS;
    this.#step(next, emptyReport());
    const gone = without(legsOfRecord(recorded).used, next.used);
    this.#returns.forget(gone);
    const afterMs = Math.round(performance.now() - this.#watch.suspectSince);
    logDropped({ uuid, name: mirrorNameOf(found.name), logger }, gone, legs, afterMs);
    return null;
  }

  /** No leg has failed. The table is reloaded all the same after a failed read, or if the log device has failed. */
  async #keepLegs(
    mirror: WatchedMirror,
    device: LiveDevice,
    seen: readonly SeenLeg[],
    onNoFailure: (() => void) | null,
  ): Promise<RetryMs> {
    const { run, search, onFailedRead } = this.#parts;
    const unread = hidesFailures(device.lines) ? [] : unreadLegsOf(mirror, seen);
    for (const leg of unread) onFailedRead(mirror.uuid, leg);
    const legs = await withUnreadLast(search, mirror, unread);
    if (legs === null) onNoFailure?.();
    if (legs === null && mirror.hasDroppedLog !== true) return null;
    const reload: Reload = (verify) =>
      legs === null
        ? reloadDevice(run, withLogInMemory(device, mirror.uuid), undefined, verify)
        : reloadWithLegs(run, device, mirror.uuid, legs, verify);
    return (await this.#withLock(mirror, reload)) ? null : BUSY_MS;
  }

  #logStuck(device: LiveDevice, dead: readonly Leg[], isAnyAlive: boolean): void {
    if (this.isStuck) return;
    this.isStuck = true;
    const name = mirrorNameOf(device.name);
    this.#parts.logger.error(
      { uuid: this.#watch.mirror.uuid, mirror: name },
      `LEG ${namesOf(dead)} IS DEAD, and no other leg has all data: writes to ${name} ${isAnyAlive ? 'wait' : 'fail'}. Repair it, then: dmlogctl recover ${name}`,
    );
  }

  /**
   * An earlier daemon's load can end after this daemon has checked. The inactive table would hide a leg that
   * it holds.
   */
  async #mayHaveAbandoned(recorded: RecordedLegs): Promise<boolean> {
    const { run, search } = this.#parts;
    const { uuid, hasWaitingTable } = this.#watch.mirror;
    if (missingLegs(recorded).length === 0)
      return this.abandoned.isPending || (hasWaitingTable === true && lacksDevice(this.#watch.mirror));
    if (!this.abandoned.isRuledOut) return true;
    return hasWaitingTable === true && waitsWithMissingLeg(run, uuid, recorded, search.look);
  }

  /** Runs `reload` under the table lock. False: it was not done, or the mirror has another table by then. */
  #withLock(mirror: WatchedMirror, reload: Reload): Promise<boolean> {
    const { run, lock, logger } = this.#parts;
    // A load waits for a resume that an earlier daemon has begun.
    const verify = async (): Promise<void> => {
      if (!mirror.isLive) throw new TableReplaced();
    };
    return withDaemonLock(lock, logger, mirror.uuid, async (isLate) => {
      if (isLate && (await isBeingReplaced(run, mirror))) return false;
      if (!mirror.isLive) return false;
      return reload(verify).catch((error: unknown) => {
        if (error instanceof TableReplaced) return false;
        throw error;
      });
    });
  }
}

/** For a table in which no leg has failed a write. */
const unreadLegsOf = ({ recorded }: WatchedMirror, seen: readonly SeenLeg[]): Leg[] =>
  recorded !== null && hasSameDevices(recorded, seen)
    ? legsAt(legsOfRecord(recorded).used, failedInTable(seen, false))
    : [];

const reportOf = (recorded: RecordedLegs): Report => emptyReport(keyOf(legsOfRecord(recorded)));
