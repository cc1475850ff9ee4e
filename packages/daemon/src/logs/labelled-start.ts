import { withTimeout } from '@dmlog/base';
import { flushDevices } from '@dmlog/block-device/internal';
import { BY_KERNEL } from '@dmlog/legs/internal';
import { DiskLog, type Effects, readImageRecord } from '@dmlog/log';
import type { ImageSubject } from '@dmlog/log/internal';
import { Errno } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import { LAST_RESORT, UNPROVEN } from '../devices/labelled-store.js';
import { guardsMarks } from '../devices/table-permits.js';
import { leavingLegs } from '../local-failover/held-table.js';
import type { ServedLegs } from '../local-failover/served-legs.js';
import type { FormerTable } from '../local-failover/table-facts.js';
import type { Served } from '../requests/served.js';
import type { Copier } from '../resync/copier.js';
import { LAST_LEG_WAIT } from './failed-flushes.js';
import type { DeviceWait } from './log-device-retry.js';

/** RESUME waits for this flush, and the kernel repeats a request after 15 s. */
const LEAVING_FLUSH_MS_MAX = 5000;

const UNREAD = 'its log cannot be read';

type Table = Served & { readonly copier: Copier | undefined };

/**
 * Lets a labelled table begin only when its log was read and its record written (rule: a stale leg is on record
 * first). The kernel ignores a failed RESUME. It would write the first leg alone, while other legs can still start
 * the mirror. So such a table is held: it takes no write, and its log writes nothing.
 *
 * A held table with a lone leg fails its writes. So if only its record is unwritten, `WriteRetry` makes them wait
 * instead. A reconnect is checked like a start: no daemon may have seen the RESUME of that table.
 */
export class LabelledStart {
  readonly #table: Table;
  readonly #disk: DiskLog;
  readonly #mirror: ServedLegs;
  readonly #logger: Logger;
  /** The record is not written yet, and the table can be held. */
  #mayHold = false;
  /** This table was resumed before. */
  #wasInUse = false;

  /** Null for a bare mirror. */
  static of(table: Table, mirror: ServedLegs, logger: Logger): LabelledStart | null {
    const { log } = table;
    return mirror.labelled !== undefined && log instanceof DiskLog
      ? new LabelledStart(table, log, mirror, logger)
      : null;
  }

  private constructor(table: Table, disk: DiskLog, mirror: ServedLegs, logger: Logger) {
    this.#table = table;
    this.#disk = disk;
    this.#mirror = mirror;
    this.#logger = logger;
  }

  /** Call it for each RESUME, before the log sees it. */
  resumes(): void {
    this.#wasInUse ||= this.#disk.state === 'suspended';
  }

  /**
   * A lone leg's table that has been in use waits for its log. If it were held, it would fail writes that lack only a
   * proof. And a FLUSH that must not fail (rule: no failed mark after a failed fsync) could never succeed.
   */
  get waitForLog(): DeviceWait | undefined {
    if (!this.#disk.hasLostState && !this.#wasInUse) return undefined;
    return {
      reasonFor: (error) => this.#whyWait(error),
      ended: 'the last leg has all data, and I/O goes on',
    };
  }

  async #whyWait(error: Error): Promise<string | null> {
    const { labelled, facts } = this.#mirror;
    if (labelled === undefined || !this.#isLone) return null;
    if (labelled.lacksProof?.(error) === true)
      return `THE LAST LEG MAY BE OUTDATED: ${UNPROVEN}. I/O waits until that leg or the witness works. ${LAST_RESORT}`;
    if (facts.isHeld || this.#hasLostMarks || (await labelled.isFirstPulled())) return null;
    return `THE LAST LEG HAS FAILED, and ${UNREAD}: ${LAST_LEG_WAIT}`;
  }

  /** Call it before a new table is judged. `wasBegun`: the previous daemon has planned it with several sources. */
  prepare(isRead: boolean, previous: LabelledStart | null, isOnlyTable: boolean, wasBegun: boolean): void {
    const { facts } = this.#mirror;
    if (previous !== null) facts.former = previous.#asFormer();
    else facts.former = { ...facts.former, isOnRecord: isOnlyTable && !this.#disk.hasLostState };
    // If this table is held, the record that it leaves may not say so any more. Nor does the record with which the
    // previous daemon began this table, but its plan has the sources.
    const hasSurvivors = isRead && readImageRecord(this.#disk.image)?.hasSurvivors === true;
    if (!this.#disk.hasLostState && (hasSurvivors || wasBegun))
      facts.former = { ...facts.former, isOnRecord: true };
  }

  /**
   * Flushes the complete legs that this table lacks. They can start the mirror until its record is written, and
   * even a held table acknowledges fsyncs. Never rejects.
   */
  async flushLeavingLegs(subject: ImageSubject | null, flush = flushDevices): Promise<void> {
    const { facts, labelled } = this.#mirror;
    const { legs: before, isRetry } = facts.former;
    if (before === null || isRetry === true) return;
    const table = subject?.devices ?? (await labelled?.survey().catch(() => null)) ?? null;
    const leaving = table === null ? [] : leavingLegs(before, table);
    await withTimeout(Promise.allSettled(leaving.map((leg) => flush([leg]))), LEAVING_FLUSH_MS_MAX);
  }

  /** The previous daemon may have held this table. If its log is still unusable, the operator is told again. */
  restored(): void {
    const { facts, labelled } = this.#mirror;
    if (facts.isHeld)
      labelled?.findLog().catch((error: Error) => {
        // The search itself reports a missing proof.
        if (this.#mirror.isLive && labelled.lacksProof?.(error) !== true) this.#report(UNREAD);
      });
  }

  /** Wraps {@link DiskLog.imageRead}. */
  imageRead(errno: number, effects: Effects, subject: ImageSubject | null): string | null {
    const { afterFailedFlush = 'holds' } = this.#mirror.labelled ?? {};
    const obstacle = afterFailedFlush === 'writes' ? null : this.#obstacleOf(errno, subject);
    if (this.#mirror.facts.isHeld) this.#hold(effects);
    else if (obstacle !== null) this.#fail(obstacle, effects);
    else {
      const { unnamed = [], hasDurableMarks = false } = this.#mirror.labelled ?? {};
      const refusal = this.#disk.imageRead(
        errno,
        effects,
        subject && { ...subject, unproven: [...unnamed], isLabelled: true, hasAllMarks: hasDurableMarks },
      );
      this.#mayHold = afterFailedFlush === 'holds' && this.#disk.awaitsRecord;
      return refusal;
    }
    return null;
  }

  /** Wraps {@link DiskLog.written}. */
  written(errno: number, effects: Effects): void {
    if (errno !== 0 && this.#mayHold) this.#fail('its log cannot be written', effects);
    this.#disk.written(errno, effects);
    this.#mayHold &&= errno === 0 && this.#disk.awaitsRecord;
  }

  #obstacleOf(errno: number, subject: ImageSubject | null): string | null {
    // A held log writes nothing, and the kernel may be writing this leg without marks. So all regions become dirty.
    if (errno !== 0 && this.#isLone && this.#hasLostMarks) return null;
    if (errno !== 0) return this.#mirror.labelled?.isUnproven === true ? UNPROVEN : UNREAD;
    // This happens during the removal of the device. The record would go on describing the previous table.
    if (subject === null) return 'its legs cannot be probed';
    const { doubt, legs } = subject;
    const { facts, failover, labelled } = this.#mirror;
    if (doubt?.copies === false) return facts.hasWrongFirst ? null : doubt.reason;
    // `sync` overrules the record, but a change of legs chose its first leg before the last table ended.
    const first = facts.former.legs?.devices.find(({ identity }) => identity === legs[0]);
    if (this.#disk.parameters.syncMode === 'sync' && first?.staleSince != null)
      return 'its first leg has become stale';
    // A table in use is better off with the copier, which keeps reads from a stale leg until the drop.
    if (this.#disk.hasLostState && subject.sources !== undefined) return null;
    // With a failed first leg, the table's record would call the working legs stale.
    return failover !== null && labelled?.hasBetterFirst(legs) === true ? 'its first leg has failed' : null;
  }

  get #hasLostMarks(): boolean {
    const { hasLostState, parameters } = this.#disk;
    return (
      hasLostState && !(guardsMarks(parameters.permit) && this.#mirror.labelled?.hasDurableMarks === true)
    );
  }

  get #isLone(): boolean {
    return this.#mirror.labelled?.afterFailedFlush === 'fails';
  }

  #asFormer(): FormerTable {
    const { facts, recorded: legs } = this.#mirror;
    if (facts.hasWrongFirst) return { ...facts.former, isRetry: facts.isHeld };
    return { legs };
  }

  #fail(why: string, effects: Effects): void {
    this.#report(why);
    this.#hold(effects);
  }

  #report(why: string): void {
    const { uuid, failover } = this.#mirror;
    const next = failover === null ? `. Then: dmlogctl refresh ${uuid}` : '';
    const lastResort = this.#disk.hasLostState ? `. ${LAST_RESORT}` : '';
    this.#logger.error(
      { uuid, mirror: this.#table.dmName },
      `A NEW TABLE CANNOT BEGIN: ${why}. Writes ${this.#isLone ? 'fail' : 'wait'} until a leg with all data and the witness work${next}${lastResort}`,
    );
  }

  #hold(effects: Effects): void {
    const mirror = this.#mirror;
    mirror.facts.recordHeld(mirror.isInSync || this.#isLone);
    this.#table.copier?.plan(BY_KERNEL);
    this.#disk.imageRefused(Errno.EIO, effects);
    this.#disk.distrust(0, 0);
    mirror.failover?.resumed(mirror);
  }
}
