import { SECTOR_BYTES } from '@dmlog/base';
import { BLOCK_BYTES, type CopyFailure, type CopyJob, copyRange } from '@dmlog/block-device/internal';
import { BUFFER_BYTES_MAX, type CopyLimits, Pace } from './copy-limits.js';
import type { LostBlocks } from './lost-blocks.js';
import { type MirrorGeometry, rangeOfRegions } from './region-range.js';

/** Background copies of one mirror that are under way: some read while others write. */
export const BACKGROUND_RUNS = 3;
/** A read or write may have to wait for a whole run. */
const RUN_REGIONS_MAX = 4;
const RUN_BYTES_MAX = 2 ** 20;

/** Regions `from..to-1`, which are copied together. */
export interface Run {
  readonly from: number;
  readonly to: number;
}

export interface RunningCopiesInit extends Pick<CopyJob, 'isAborted' | 'onRewritten'> {
  readonly parameters: MirrorGeometry;
  readonly uuid: string;
  readonly limits: CopyLimits;
  /** Absent: a block that no source can read fails its copy. */
  readonly lostBlocks?: LostBlocks | undefined;
  /** A copy has ended, and {@link RunningCopies.has} no longer knows its regions. */
  readonly onEnded: (run: Run, failure: CopyFailure | null) => void;
  /** A copy that had to wait may begin now. */
  readonly onReady: () => void;
}

export type OpenLegs = Pick<CopyJob, 'legs' | 'sources' | 'skipped'>;

/** The copies of one table that are under way, and their limits. */
export class RunningCopies {
  readonly runRegionsMax: number;
  readonly #init: RunningCopiesInit;
  readonly #runs = new Set<Run>();
  readonly #pace = new Pace();
  readonly #regionBytes: number;
  #timer: NodeJS.Timeout | null = null;

  constructor(init: RunningCopiesInit) {
    this.#init = init;
    this.#regionBytes = init.parameters.regionSizeSectors * SECTOR_BYTES;
    this.runRegionsMax = Math.max(
      1,
      Math.min(RUN_REGIONS_MAX, Math.floor(RUN_BYTES_MAX / this.#regionBytes)),
    );
  }

  /**
   * The most regions of the next run of a local mirror. Each request costs a trip through the thread pool, so runs
   * that {@link RUN_BYTES_MAX} has cut fill a whole buffer, while they delay no I/O and have no limit to keep.
   */
  get nextRunRegions(): number {
    const { limits } = this.#init;
    const isFree =
      limits.bytesPerSecond() === 0 && limits.percent >= 100 && this.#pace.isUndisturbed(performance.now());
    const isCut = RUN_REGIONS_MAX * this.#regionBytes >= RUN_BYTES_MAX;
    return isFree && isCut
      ? Math.max(1, Math.floor(BUFFER_BYTES_MAX / this.#regionBytes))
      : this.runRegionsMax;
  }

  get isIdle(): boolean {
    return this.#runs.size === 0;
  }

  /** Few enough copies are under way for another one in the background, and no pause has begun. */
  get hasRoom(): boolean {
    const most =
      this.#init.limits.percent < 100 || this.#pace.isShared(performance.now()) ? 1 : BACKGROUND_RUNS;
    return this.#runs.size < most && this.#timer === null;
  }

  /** Other I/O uses the disks. For a while only one background copy runs at a time. */
  share(): void {
    this.#pace.share(performance.now());
  }

  has(region: number): boolean {
    for (const { from, to } of this.#runs) if (region >= from && region < to) return true;
    return false;
  }

  /** Whether background copies have to pause for their limits. `onReady` is called at the end of the pause. */
  pauses(bytesPerSecond: number): boolean {
    const waitMs = this.#pace.waitMs(performance.now(), bytesPerSecond);
    if (waitMs === 0) return false;
    this.#timer ??= setTimeout(() => {
      this.#timer = null;
      this.#init.onReady();
    }, waitMs).unref();
    return true;
  }

  /** `isUrgent`: the kernel waits for it. False: the daemon has too many copies under way. */
  begin(run: Run, legs: OpenLegs, isUrgent: boolean): boolean {
    const { uuid, parameters, limits, lostBlocks, isAborted, onRewritten, onEnded, onReady } = this.#init;
    const { from, length } = rangeOfRegions(parameters, run.from, run.to);
    const mirrorBytes = parameters.targetSectors * SECTOR_BYTES;
    const buffer = limits.slots.take(Math.ceil(length / BLOCK_BYTES) * BLOCK_BYTES, isUrgent, onReady);
    if (buffer === null) return false;
    const beganMs = performance.now();
    if (!isUrgent) this.#pace.began(length);
    this.#runs.add(run);
    const maySkip = lostBlocks?.skip.bind(lostBlocks, uuid, mirrorBytes);
    void copyRange({ ...legs, buffer, isAborted, onRewritten, maySkip }, { from, length }).then((failure) => {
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
