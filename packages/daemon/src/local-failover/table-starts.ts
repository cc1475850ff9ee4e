import { retry } from '@dmlog/base';
import { subjectOf } from '@dmlog/block-device/internal';
import { isLvmUuid, mapperUuidOf, mirrorNameOf } from '@dmlog/device-mapper/internal';
import { planStart, staleInTable, UNREADABLE_LOG } from '@dmlog/legs/internal';
import { type DiskLog, type RecordedLegs, readImageRecord, type SyncMode } from '@dmlog/log';
import { type ImageDoubt, type ImageSubject, isCopying, wholeLegs } from '@dmlog/log/internal';
import type { Logger } from '../base/logging.js';
import { type DmsetupPair, stopStart } from '../failover/block-stale-start.js';
import type { FailedReadListener } from '../failover/leg-probe.js';
import type { LegSearch } from '../failover/leg-search.js';
import { surveyTable } from '../failover/tables.js';
import { survivorsOfDrop } from './held-table.js';
import { doubtDeadFirst, doubtDeadSource, doubtFailedFirst, flushLeg } from './probe-legs.js';
import type { WatchedMirror } from './watched-mirror.js';

interface TableStartsInit {
  /** Both must work while a mirror is being resumed. */
  readonly dmsetup: DmsetupPair;
  readonly search: LegSearch;
  /** Has the failover watch the table, or replace it. */
  readonly resumed: (mirror: WatchedMirror) => void;
  readonly onFailedRead: FailedReadListener;
  readonly isClosed: () => boolean;
  readonly logger: Logger;
}

interface TableStart {
  /** The image was read. */
  readonly isRead: boolean;
  readonly isReload: boolean;
  /** A leg has failed under the table that this one replaces. */
  readonly followsFailure?: boolean;
}

/** Lets the table of a local mirror begin only with a complete leg first. For a core log it also records the legs. */
export class TableStarts {
  readonly #init: TableStartsInit;

  constructor(init: TableStartsInit) {
    this.#init = init;
  }

  /** Judges a disk log's table at its first RESUME. Resolves with the doubt that its log gets; never rejects. */
  async judge(
    mirror: WatchedMirror,
    disk: DiskLog,
    subject: ImageSubject,
    { isRead, isReload, followsFailure }: TableStart,
  ): Promise<ImageDoubt | null> {
    const { doubt, devices = [] } = subject;
    const goesByRecord =
      doubt === null && isRead && !subject.renewal && disk.parameters.syncMode === 'default';
    if (doubt?.reason === UNREADABLE_LOG) return this.#judgeUnread(mirror, disk, doubt);
    // A new log has found that no leg works.
    if (doubt?.areOthersComplete === true && doubt.rightFirst === undefined) this.#demote(mirror, doubt);
    else if (disk.hasLostState) {
      // This table may have begun long ago, and is replaced instead of removed.
      if (doubt?.rightFirst !== undefined) this.#demote(mirror, doubt);
      // A record that tracks the legs keeps the others complete, whichever is first.
      const copiesFromFirst =
        mirror.labelled === undefined && readImageRecord(disk.image)?.tracksLegs !== true;
      if (copiesFromFirst && goesByRecord) return this.#judgeFirst(mirror, disk, subject);
    } else if (doubt?.rightFirst !== undefined) await this.refuse(mirror, doubt);
    else if (
      isRead &&
      isReload &&
      mirror.labelled !== undefined &&
      survivorsOfDrop(devices, readImageRecord(disk.image), mirror.labelled)
    )
      mirror.facts.recordHeld(false);
    else if (goesByRecord) return this.#judgeFirst(mirror, disk, subject);
    else if (
      followsFailure === true &&
      disk.parameters.syncMode === 'sync' &&
      mirror.labelled === undefined
    ) {
      const failed = await doubtFailedFirst(mirror.previousLegs ?? null, subject);
      if (failed !== null) this.#demote(mirror, failed);
      return failed ?? doubt;
    }
    return doubt;
  }

  /**
   * A new mirror is removed. A mirror in use waits for its log device: under a refused log the kernel would write the
   * first leg alone, and the image would stay clean.
   */
  async #judgeUnread({ uuid }: WatchedMirror, disk: DiskLog, doubt: ImageDoubt): Promise<ImageDoubt> {
    const { dmsetup, logger } = this.#init;
    const start = { uuid, why: doubt.reason, rightFirst: null, awaitsLog: true };
    const isRemoved = !disk.hasLostState && (await stopStart(dmsetup, logger, start));
    return isRemoved ? doubt : { ...doubt, awaitsLog: true };
  }

  async #judgeFirst(mirror: WatchedMirror, disk: DiskLog, subject: ImageSubject): Promise<ImageDoubt | null> {
    // A refused log stores no mark, so the kernel must hold its writes.
    if (subject.hidesFailures === true) return null;
    const record = mirror.labelled === undefined ? readImageRecord(disk.image) : null;
    // Only the first leg would stay complete.
    const losesSources = record !== null && record.tracksLegs !== true && record.hasSurvivors !== true;
    const dead =
      (await doubtDeadFirst(disk.legs, subject)) ??
      (losesSources ? await doubtDeadSource(record, subject) : null);
    if (dead !== null) this.#demoteUnread(mirror, dead, subject);
    return dead;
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
    if (memory == null || memory.legs !== null || isJudged || this.#init.isClosed()) return;
    try {
      const found = await surveyTable(this.#init.dmsetup.ask, uuid, this.#init.search.look);
      if (found === null || isLvmUuid(await mapperUuidOf(this.#init.dmsetup.ask, found.name))) return;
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
      const sources = (start && mirror.inherit?.(subject, start)) ?? [];
      const plan = planStart(
        start === 'sync' || saved?.stamp !== undefined ? null : saved,
        { ...subject, sources },
        isWhole || (start !== null && mirror.isInSync),
      );
      if (plan.kind === 'refuse' || plan.legs.inTable === 1) mirror.withholdResync?.();
      if (plan.kind === 'refuse') return await this.refuse(mirror, plan.doubt);
      const known = mirror.previousLegs ?? (saved?.failedLog === undefined ? null : saved);
      const dead = start === 'default' ? await doubtDeadFirst(known, subject) : null;
      if (dead !== null) return this.#demoteUnread(mirror, dead, subject);
      const hasLostFirst = start === 'sync' && mirror.previousLegs?.devices[0]?.staleSince != null;
      const failed = hasLostFirst ? await doubtFailedFirst(mirror.previousLegs ?? null, subject) : null;
      if (failed !== null) return this.#demote(mirror, failed);
      await retry(
        () => memory.record(plan.legs),
        () => mirror.isLive,
      );
      mirror.acknowledgesFailed = found.legs.some(({ holdsWrites }) => holdsWrites === false);
      this.#init.resumed(mirror);
      // A leg that became stale after its table was whole is being dropped. A table without it may be on its way.
      // A leg that is stale though its copy has ended may have failed the previous daemon's flush.
      const dropped = isWhole && start === null ? staleInTable(plan.legs) : [];
      for (const deviceNumber of dropped) mirror.failures.add(deviceNumber);
      if (mirror.isInSync && dropped.length === 0) this.synced(mirror);
    } catch (error) {
      this.#init.logger.warn(
        { uuid, err: error },
        'the legs of a mirror cannot be probed: it does not go on by itself when one dies',
      );
    }
  }

  /** Call it when a mirror with a core log has come into sync. */
  synced(mirror: WatchedMirror): void {
    const legs = mirror.recorded;
    if (this.#init.isClosed() || legs === null || !mirror.isLive) return;
    if (!isCopying(legs)) return mirror.facts.recordWhole();
    void this.#recordCopied(mirror, legs);
  }

  /** Copied data may still be in a volatile cache. */
  async #recordCopied(mirror: WatchedMirror, legs: RecordedLegs): Promise<void> {
    for (const leg of legs.devices.slice(0, legs.inTable))
      if (!(await flushLeg(mirror, leg, this.#init.search.flush))) return;
    const isUnchanged = mirror.recorded === legs && mirror.memory?.isWriting !== true;
    if (!mirror.isLive || !mirror.isInSync || !isUnchanged) return;
    // Rule: a failed flush is not forgotten. That leg passes the next one.
    if (mirror.failures.unflushed.length > 0) return;
    mirror.facts.recordWhole();
    await mirror.record(wholeLegs(legs));
  }

  /**
   * The mirror is being resumed, and its first leg lacks acknowledged data. Resolves when RESUME may be
   * answered; never rejects.
   */
  async refuse(mirror: WatchedMirror, doubt: ImageDoubt): Promise<void> {
    const { reason: why, rightFirst = null } = doubt;
    mirror.facts.recordWrongFirst(doubt);
    const isRemoved = await stopStart(
      this.#init.dmsetup,
      this.#init.logger,
      {
        uuid: mirror.uuid,
        why,
        rightFirst,
        waits: mirror.facts.isFirstStale,
        isLabelled: mirror.labelled !== undefined,
      },
      true,
    );
    if (!isRemoved && mirror.facts.hasWrongFirst) this.#init.resumed(mirror);
  }

  /** The probe may have met only a bad sector. No program's read finds that once another leg is first. */
  #demoteUnread(mirror: WatchedMirror, doubt: ImageDoubt, { devices = [] }: ImageSubject): void {
    const [first] = devices;
    if (doubt.rightFirst !== undefined && first !== undefined) this.#init.onFailedRead(mirror.uuid, first);
    this.#demote(mirror, doubt);
  }

  /** The mirror is being resumed, and its first leg is dead. */
  #demote(mirror: WatchedMirror, doubt: ImageDoubt): void {
    this.#init.logger.warn(
      { uuid: mirror.uuid },
      `${doubt.reason}: ${doubt.rightFirst === undefined ? 'writes wait until one works' : 'the mirror gets a table with another leg first'}`,
    );
    mirror.facts.recordWrongFirst(doubt);
    this.#init.resumed(mirror);
  }
}

const completeLegsOf = ({ devices, boot }: ReturnType<typeof subjectOf>): RecordedLegs => ({
  devices: devices.map((leg) => ({ ...leg, staleSince: null, isNew: false })),
  inTable: devices.length,
  boot,
});
