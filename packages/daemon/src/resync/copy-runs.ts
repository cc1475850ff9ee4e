import { SECTOR_BYTES } from '@dmlog/base';
import { BLOCK_BYTES, type CopyFailure, type CopyJob, copyRange } from '@dmlog/block-device/internal';
import type { CoreLog } from '@dmlog/log';
import { BUFFER_BYTES_MAX, type CopyLimits, Pace } from './copy-limits.js';

/** Background copies of one mirror that are under way: some read while others write. */
const BACKGROUND_RUNS = 3;
/** A read or write may have to wait for a whole run. */
const RUN_REGIONS_MAX = 4;

/** Regions `from..to-1`, which are copied together. */
export interface Run {
  readonly from: number;
  readonly to: number;
}

export interface CopyRunsInit extends Pick<CopyJob, 'isAborted' | 'onRewritten'> {
  readonly log: CoreLog;
  readonly limits: CopyLimits;
  /** A copy has ended, and {@link CopyRuns.has} no longer knows its regions. */
  readonly onEnded: (run: Run, failure: CopyFailure | null) => void;
  /** A copy that had to wait may begin now. */
  readonly onReady: () => void;
}

export type OpenLegs = Pick<CopyJob, 'legs' | 'sources' | 'skipped'>;

/** The copies of one table that are under way, and the choice of the next ones. */
export class CopyRuns {
  /** Regions that are out of sync, and marked by the kernel. Background copies leave them for later. */
  readonly written = new Set<number>();
  /** Background copies have reached the end of the mirror. Only regions that they had to skip are left. */
  hasPassedAll = false;
  readonly #init: CopyRunsInit;
  readonly #runs = new Set<Run>();
  readonly #pace = new Pace();
  readonly #regionBytes: number;
  /** Regions below it are in sync, being copied, or were skipped. */
  #cursor = 0;
  #timer: NodeJS.Timeout | null = null;

  constructor(init: CopyRunsInit) {
    this.#init = init;
    this.#regionBytes = init.log.parameters.regionSizeSectors * SECTOR_BYTES;
  }

  get isIdle(): boolean {
    return this.#runs.size === 0;
  }

  /** Every region that is left is being written. */
  get isBlocked(): boolean {
    return this.hasPassedAll && this.isIdle && this.written.size > 0 && this.#firstDue(0) < 0;
  }

  has(region: number): boolean {
    for (const { from, to } of this.#runs) if (region >= from && region < to) return true;
    return false;
  }

  /** Copies a region that the kernel waits for, regardless of the rate limits. */
  beginUrgent(region: number, legs: OpenLegs): void {
    if (this.#isDue(region)) this.#begin({ from: region, to: region + 1 }, legs, true);
  }

  /** Begins the next copies in ascending order, as far as the limits allow. */
  beginBackground(legs: OpenLegs): void {
    const { limits, onReady } = this.#init;
    const most = limits.percent < 100 ? 1 : BACKGROUND_RUNS;
    while (this.#runs.size < most && this.#timer === null) {
      const run = this.#next();
      if (run === null) return;
      const waitMs = this.#pace.waitMs(performance.now(), limits.bytesPerSecond());
      if (waitMs > 0) {
        this.#timer = setTimeout(() => {
          this.#timer = null;
          onReady();
        }, waitMs).unref();
      } else if (this.#begin(run, legs, false)) this.#cursor = run.to;
      else return;
    }
  }

  #isDue(region: number): boolean {
    const { log } = this.#init;
    return (
      region < log.regionCount && !log.isInSync(region) && !this.has(region) && !this.written.has(region)
    );
  }

  /** The first region from `start` on that can be copied now, or −1. */
  #firstDue(start: number): number {
    const { log } = this.#init;
    let region = log.nextOutOfSync(start);
    while (region >= 0 && !this.#isDue(region)) region = log.nextOutOfSync(region + 1);
    return region;
  }

  #next(): Run | null {
    let from = this.#firstDue(this.#cursor);
    if (from < 0) {
      this.hasPassedAll = true;
      from = this.#firstDue(0);
    }
    if (from < 0) return null;
    const end = from + Math.min(RUN_REGIONS_MAX, Math.floor(BUFFER_BYTES_MAX / this.#regionBytes));
    let to = from + 1;
    while (to < end && this.#isDue(to)) to++;
    return { from, to };
  }

  /** False: the daemon has too many copies under way. */
  #begin(run: Run, legs: OpenLegs, isUrgent: boolean): boolean {
    const { log, limits, isAborted, onRewritten, onEnded, onReady } = this.#init;
    const from = run.from * this.#regionBytes;
    const length = Math.min(run.to * this.#regionBytes, log.parameters.targetSectors * SECTOR_BYTES) - from;
    const buffer = limits.slots.take(Math.ceil(length / BLOCK_BYTES) * BLOCK_BYTES, isUrgent, onReady);
    if (buffer === null) return false;
    const beganMs = performance.now();
    if (!isUrgent) this.#pace.began(length);
    this.#runs.add(run);
    void copyRange({ ...legs, buffer, isAborted, onRewritten }, { from, length }).then((failure) => {
      if (isUrgent) this.#pace.endedUrgent(beganMs, performance.now());
      else this.#pace.ended(beganMs, performance.now(), limits.percent);
      // Other mirrors that wait come first. This run still counts meanwhile.
      limits.slots.give(buffer);
      this.#runs.delete(run);
      onEnded(run, failure);
    });
    return true;
  }
}
