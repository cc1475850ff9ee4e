import { type RecordedLegs, readImageRecord, writeImageRecord } from '../image-record.js';
import { changeLegs, isCopying, stopTrackingLegs, wholeLegs } from '../image-subject.js';
import type { LogParameters } from '../parameters.js';
import { cachingRecordReader } from '../record-cache.js';
import type { DiskCore } from './disk-core.js';

/**
 * Whether the kernel may write one leg alone after a failed FLUSH. A labelled table with several legs has
 * `handle_errors`, and begins only once its record is written.
 */
export const writesPastFailedLog = ({ labelled }: LogParameters, hasFailedFlush: boolean): boolean =>
  hasFailedFlush && labelled !== true;

/**
 * The record of legs in block 0 of the image, and its way to the log device (rule: a stale leg is on record
 * first).
 */
export class LegRecord {
  /** See `DiskLog.awaitsVerdict`. */
  awaitsVerdict = false;
  /** The legs that the next write puts into the record. Null: no change is pending. */
  #newLegs: RecordedLegs | null = null;
  #writingLegs = false;
  /** Each write of the record sets `hasSurvivors`. */
  #hasSurvivors = false;
  /** A cache: the daemon reads the record many times a second. */
  readonly #readRecord = cachingRecordReader();
  readonly #core: DiskCore;

  constructor(core: DiskCore) {
    this.#core = core;
  }

  /** The legs as the image records them, including a pending change. Null: it has no record. */
  get legs(): RecordedLegs | null {
    if (this.#newLegs !== null || this.#core.log.state === 'constructed') return this.#newLegs;
    return this.#readRecord(this.#core.shadow.image);
  }

  /** The last change is on stable media. */
  get isWritten(): boolean {
    return this.#newLegs === null && !this.#writingLegs;
  }

  /** No write has carried the survivors yet. */
  get areSurvivorsDue(): boolean {
    return this.#hasSurvivors && this.#newLegs !== null;
  }

  /** The next write must carry this record. */
  change(legs: RecordedLegs): void {
    this.#newLegs = legs;
    this.#core.shadow.headerChanged(true);
  }

  /** See `DiskLog.recordSurvivors`. */
  recordSurvivors(legs: RecordedLegs): void {
    this.#hasSurvivors = true;
    this.change(legs);
  }

  /** Returns true if a write is due. */
  withdrawSurvivors(): boolean {
    this.#hasSurvivors = false;
    const record = readImageRecord(this.#core.shadow.image);
    if (record?.hasSurvivors !== true) return false;
    this.change(this.#newLegs ?? record);
    return true;
  }

  /** Block 0 is about to be written: puts a changed record into it. */
  stage(): void {
    if (this.#newLegs === null) return;
    const { image } = this.#core.shadow;
    changeLegs(image, this.#core.log.parameters, this.#newLegs);
    if (this.#core.doubts.writesLost) this.#stageLoss();
    const record = this.#hasSurvivors ? readImageRecord(image) : null;
    if (record !== null) writeImageRecord(image, { ...record, hasSurvivors: true });
    this.#newLegs = null;
    this.#writingLegs = true;
  }

  /**
   * The record goes on tracking the legs while the daemon names those that fail. A table that has ended shows its
   * loss to the next one by survivors without `tracksLegs`, until it is resumed.
   */
  #stageLoss(): void {
    const { doubts, log, shadow } = this.#core;
    const record = readImageRecord(shadow.image);
    const isNamed =
      (this.awaitsVerdict || this.#hasSurvivors) && !writesPastFailedLog(log.parameters, doubts.flushFailed);
    const tracksLegs = isNamed && (record?.tracksLegs === true || doubts.tracksAgain);
    doubts.tracksAgain = tracksLegs && this.#hasSurvivors;
    this.#core.commit();
    if (record === null || !tracksLegs || this.#hasSurvivors || log.state !== 'live')
      stopTrackingLegs(shadow.image);
    else writeImageRecord(shadow.image, { ...record, tracksLegs });
  }

  /**
   * If a leg may have lost writes, the record must stop claiming that it tracks the legs. Returns true if a
   * write is due.
   */
  recordLostWrites(): boolean {
    const record = this.#core.doubts.writesLost ? readImageRecord(this.#core.shadow.image) : null;
    if (record?.tracksLegs !== true) return false;
    this.change(this.#newLegs ?? record);
    return true;
  }

  /** Block 0 is on stable media. */
  written(): void {
    this.#writingLegs = false;
  }

  get hasStaleLegs(): boolean {
    const { flushFailed, writesLost, legLeaving } = this.#core.doubts;
    const { legs } = this;
    return !flushFailed && !writesLost && !legLeaving && legs !== null && isCopying(legs);
  }

  /** The table's legs have all data, on stable media: none is stale any more. */
  endCopy(): void {
    if (!this.hasStaleLegs || !this.#core.isAllInSync) return;
    this.#newLegs = wholeLegs(this.legs as RecordedLegs);
    this.#core.shadow.headerChanged(false);
  }
}
