import { SECTOR_BYTES, withTimeout } from '@dmlog/base';
import { alignedBuffer } from '@dmlog/block-device';
import { copyRange, type LegPlace, type openLegs } from '@dmlog/block-device/internal';
import type { CoreLog } from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { LateAnswers } from '../requests/served.js';
import { rangeOfRegions } from './region-range.js';

/** All I/O of the mirror waits for the copies, and then for the check. Otherwise the legs stay stale. */
const COPIES_MS_MAX = 3000;
const CHECK_MS_MAX = 2000;
const REGIONS_MAX = 4096;

interface SourceCatchUpInit extends Pick<LateAnswers, 'reply' | 'isServed' | 'whenServed'> {
  readonly log: Pick<CoreLog, 'parameters' | 'state' | 'isInSync'>;
  /** The legs that are complete so far, beginning with the table's first. */
  readonly sources: readonly LegPlace[];
  /** Regions whose IN_SYNC is not answered yet. */
  readonly awaitedRegions: readonly number[];
  readonly openLegs: typeof openLegs;
  /** Flushes the sources, and reads their letters. False: one has failed. */
  readonly check: () => Promise<boolean>;
  /** A source may lack writes that {@link check} does not show. */
  readonly isInDoubt: () => boolean;
}

/**
 * Keeps the sources of a rebuild complete when its target fails. Until the reload the kernel writes uncopied regions
 * to the first leg alone, so the other sources are recorded as stale. They lack only regions that the kernel has asked
 * about since, and get those at POSTSUSPEND.
 *
 * Only the next table records them as complete. If this table is resumed, the kernel writes one leg again.
 */
export class SourceCatchUp {
  readonly #init: SourceCatchUpInit;
  readonly #regions: Set<number>;
  /** A promise: the copies or the check are under way. */
  #state: 'unrecorded' | 'tracking' | Promise<void> | 'complete' | 'failed' = 'unrecorded';
  #next: object | null = null;

  constructor(init: SourceCatchUpInit) {
    this.#init = init;
    this.#regions = new Set(init.awaitedRegions);
  }

  get isBusy(): boolean {
    return typeof this.#state !== 'string';
  }

  /**
   * `major:minor` of the legs that have all acknowledged data, whatever the record says. Only the first table that
   * asks gets them: it may write one leg, and a lost DTR lets this log outlive it.
   */
  claimLegs(next: object): readonly string[] {
    const { log, sources, isInDoubt } = this.#init;
    this.#next ??= next;
    const isCurrent = this.#next === next && log.state === 'suspended';
    const areComplete = isCurrent && this.#state === 'complete' && !isInDoubt();
    return areComplete ? sources.map(({ deviceNumber }) => deviceNumber) : [];
  }

  /** Nothing is copied before this call: a first leg that has lost its cache must not overwrite a complete leg. */
  recordedAsStale(): void {
    if (this.#state === 'unrecorded') this.#state = 'tracking';
  }

  /** Call it for each request. True: the log must not see it yet, and the kernel is made to repeat it. */
  defers(view: FrameView, port: number): boolean {
    const { log, reply, whenServed } = this.#init;
    const { type, seq } = view;
    if (type === RequestType.IN_SYNC) this.#track(view.region(0));
    if (type !== RequestType.POSTSUSPEND && type !== RequestType.RESUME) return false;
    if (type === RequestType.RESUME) this.#next = null;
    if (type === RequestType.RESUME && this.#state === 'complete') this.#state = 'tracking';
    if (type === RequestType.POSTSUSPEND && this.#state === 'tracking' && log.state === 'live')
      this.#state = this.#catchUp()
        .catch(() => false)
        .then((isComplete) => {
          this.#state = isComplete ? 'complete' : 'failed';
        });
    if (typeof this.#state === 'string') return false;
    void this.#state.then(() => whenServed(() => reply(seq, port, Errno.EAGAIN)));
    return true;
  }

  /** The kernel remembers a "no", and may write that region again without a request. So none is ever removed. */
  #track(region: number): void {
    const { log } = this.#init;
    const isDenied = region < log.parameters.regionCount && (log.state !== 'live' || !log.isInSync(region));
    if (isDenied && this.#regions.size <= REGIONS_MAX) this.#regions.add(region);
  }

  async #catchUp(): Promise<boolean> {
    const { check, isInDoubt } = this.#init;
    if (this.#regions.size > REGIONS_MAX || isInDoubt() || !(await this.#copy())) return false;
    return (await withTimeout(check(), CHECK_MS_MAX)) === true;
  }

  async #copy(): Promise<boolean> {
    const { log, sources, openLegs, isServed } = this.#init;
    const endMs = performance.now() + COPIES_MS_MAX;
    const isAborted = (): boolean => !isServed() || log.state !== 'live' || performance.now() > endMs;
    const buffer = alignedBuffer(log.parameters.regionSizeSectors * SECTOR_BYTES);
    const legs = await openLegs(sources);
    const job = { legs, sources: legs.slice(0, 1), buffer, isAborted, onRewritten: () => {} };
    try {
      for (const region of [...this.#regions].sort((a, b) => a - b)) {
        const failure = await copyRange(job, rangeOfRegions(log.parameters, region));
        if (failure !== null) return false;
      }
      return true;
    } finally {
      await Promise.all(legs.map((leg) => leg.close()));
    }
  }
}
