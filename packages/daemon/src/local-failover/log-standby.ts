import { randomInt } from 'node:crypto';
import { retry } from '@dmlog/base';
import { LostWritesError, subjectOf } from '@dmlog/block-device/internal';
import { LOG_IN_MEMORY, logAdvice } from '@dmlog/control/internal';
import { judgeLocalImage, missingLegs, planStart, recordOfDrop } from '@dmlog/legs/internal';
import { type DiskLog, type RecordedLegs, readImageRecord } from '@dmlog/log';
import { type ImageDoubt, type ImageRenewal, type ImageSubject, recordFault } from '@dmlog/log/internal';
import type { Logger } from '../base/logging.js';
import type { Legs } from '../devices/opened-store.js';
import type { Served } from '../requests/served.js';
import { hasLeftEqual } from './equal-legs.js';
import type { MemoryLegs } from './memory-legs.js';
import { doubtDeadFirst } from './probe-legs.js';

export interface LogStandbyInit {
  readonly uuid: string;
  readonly disk: DiskLog;
  readonly legs: Legs;
  readonly memory: MemoryLegs;
  /** Whether the mirror may go on without its log device. */
  readonly mayDrop: () => boolean;
  readonly findName: () => Promise<string | null>;
  /** The log of the table that this one replaces, during RESUME. */
  readonly previous: () => Served | null;
  readonly isOpen: () => boolean;
  /** The table lacks `handle_errors`: the kernel would write on after a failed FLUSH. */
  readonly acknowledgesFailed: () => boolean;
  /** The mirror needs a table without the log device. */
  readonly onDropped: () => void;
  readonly logger: Logger;
}

interface Inherited {
  readonly before: RecordedLegs | null;
  readonly isInSync: boolean;
}

/**
 * Moves the record of a disk log between its device and the mirror's state file (rule: an outdated log is
 * never trusted). When the device fails, the state file takes over before any FLUSH is answered. When a table
 * brings a device again, a new log is written there before the state file gives way to it.
 */
export class LogStandby {
  /** The log device is written no more. The log lives in memory until the next table. */
  isDropped = false;
  /** The new log that the state file does not point to yet. */
  #renewal: ImageRenewal | null = null;
  readonly #init: LogStandbyInit;

  constructor(init: LogStandbyInit) {
    this.#init = init;
  }

  get isRenewing(): boolean {
    return this.#renewal !== null;
  }

  /** Call it when this process has restored the log. The previous daemon may have dropped the log device. */
  restored(): void {
    const { memory } = this.#init;
    const { saved } = memory;
    if (saved === null || saved.stamp !== undefined) return;
    memory.legs = saved;
    this.isDropped = true;
  }

  /** Handles a write that has failed, or belongs to a new log. Resolves with the error that the log gets. */
  async settle(error: Error | null): Promise<Error | null> {
    const { disk, memory, mayDrop, findName, isOpen, acknowledgesFailed, onDropped } = this.#init;
    if (error === null && (await this.#saveStamp())) return null;
    const legs = memory.legs ?? disk.legs;
    if (legs === null || !(mayDrop() || this.isRenewing)) return error;
    memory.identify(await findName(), legs.devices);
    let isSaved = false;
    await retry(async () => {
      isSaved = await memory.record(legs, this.#device);
      return isSaved || !(error === null || acknowledgesFailed());
    }, isOpen);
    if (!isSaved) return error;
    this.#dropDevice(error);
    onDropped();
    return null;
  }

  /** False if the new log is complete, and the state file cannot point to it. */
  async #saveStamp(): Promise<boolean> {
    const { disk, memory } = this.#init;
    // The header is written last.
    if (this.#renewal === null || disk.runs[0] !== 0) return true;
    if (!(await memory.delegateToImage(this.#renewal.stamp, this.#renewal.legs))) return false;
    this.#renewal = null;
    return true;
  }

  #dropDevice(error: Error | null): void {
    const { uuid, memory, logger } = this.#init;
    this.isDropped = true;
    this.#renewal = null;
    const name = memory.mirror ?? uuid;
    logger.error(
      { uuid, err: error ?? undefined },
      `LOG DEVICE ${this.#device} IS GIVEN UP: ${name} goes on, and ${LOG_IN_MEMORY}; ${logAdvice(name)}`,
    );
  }

  /** Judges the table at its first RESUME. Null: the image alone decides. Never rejects. */
  async judge(isRead: boolean): Promise<ImageSubject | null> {
    const { uuid, disk, legs, memory, mayDrop, findName } = this.#init;
    if (isRead && !memory.hasStale) return null;
    const found = await legs.survey?.(uuid).catch(() => null);
    if (found == null) return null;
    const subject = { ...subjectOf(found, memory.saved), recordsResync: true };
    memory.identify(await findName(), subject.devices);
    const { saved } = memory;
    const verdict = judgeLocalImage({
      record: isRead ? readImageRecord(disk.image) : 'unreadable',
      fault: isRead ? recordFault(disk.image) : null,
      saved,
      previous: this.#init.previous()?.recordedLegs ?? null,
      syncMode: disk.parameters.syncMode,
      mayDrop: mayDrop(),
    });
    if (verdict.kind === 'renew') return this.#begin(verdict.before, subject, isRead);
    if (verdict.kind === 'refuse') return { ...subject, doubt: verdict.doubt };
    if (saved?.stamp === undefined) return null;
    // The state file is found by its legs, so it must name the new ones.
    const plan = planStart(null, subject, true);
    const isNew = subject.legs.some((leg) => !saved.devices.some(({ identity }) => identity === leg));
    if (isNew && plan.kind === 'begin') void memory.delegateToImage(saved.stamp, plan.legs);
    return null;
  }

  async #begin(known: RecordedLegs | null, subject: ImageSubject, isRead: boolean): Promise<ImageSubject> {
    const { memory, isOpen } = this.#init;
    const { before, isInSync } = isRead
      ? await this.#inherit(known, subject)
      : { before: known, isInSync: false };
    const plan = planStart(before, subject, isInSync);
    if (plan.kind === 'refuse') return this.#refuse(before, subject, plan.doubt);
    // The new log would call the working legs stale.
    const dead = isInSync || subject.hidesFailures === true ? null : await doubtDeadFirst(before, subject);
    if (dead !== null) return this.#refuse(before, subject, dead);
    await retry(() => memory.record(plan.legs, this.#device), isOpen);
    if (!isRead) {
      this.#dropDevice(null);
      return subject;
    }
    this.#renewal = { legs: plan.legs, stamp: randomInt(1, 2 ** 32), isInSync };
    return { ...subject, renewal: this.#renewal };
  }

  /** The next table may find neither a readable log nor the previous table's legs. */
  async #refuse(
    before: RecordedLegs | null,
    subject: ImageSubject,
    doubt: ImageDoubt,
  ): Promise<ImageSubject> {
    const { memory } = this.#init;
    if (before !== null && before !== memory.saved) await memory.record(before, this.#device);
    return { ...subject, doubt };
  }

  /**
   * Flushes the legs if the previous table has left them equal, so that the new log can begin in sync. A leg that
   * fails this flush has lost its cache, and says so only once.
   */
  async #inherit(before: RecordedLegs | null, subject: ImageSubject): Promise<Inherited> {
    const { disk, legs } = this.#init;
    const previous = this.#init.previous();
    if (disk.parameters.syncMode === 'nosync') return { before, isInSync: true };
    // A missing leg lacks regions that no log has recorded.
    const isWhole = before !== null && missingLegs(before).length === 0;
    if (!isWhole || previous === null || !hasLeftEqual(previous, disk.parameters, subject))
      return { before, isInSync: false };
    const error = await new Promise<Error | null>((resolve) => legs.flush(resolve));
    const dropped =
      error instanceof LostWritesError ? recordOfDrop(before, error.legs, subject.now ?? 1) : null;
    return { before: dropped ?? before, isInSync: error === null };
  }

  get #device(): string {
    return this.#init.disk.parameters.device ?? '';
  }
}
