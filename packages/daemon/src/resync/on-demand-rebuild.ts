import { withTimeout } from '@dmlog/base';
import { ResyncMode, type ResyncState } from '@dmlog/legs/internal';
import type { OpenLegs } from './running-copies.js';

/** All I/O of the mirror waits for the record, and so does the reload that drops a failed leg. */
const RECORD_MS_MAX = 2000;

export interface OnDemandInit {
  /**
   * Records all legs but the first as stale, and ends their direct reads, unless the first was pulled. False: the
   * first is stale itself.
   */
  readonly recordFirstAlone: () => Promise<boolean>;
  /** Whether the disks at these places in the table are gone. Never rejects. Absent: that is unknown. */
  readonly arePulled?: (places: readonly number[]) => Promise<boolean>;
}

/**
 * The failed legs of a rebuild in mode `ON_DEMAND`, and the end of that mode. A source may miss a copy, as it has
 * all acknowledged data anyway. A stale leg may not: the kernel could read it.
 */
export class OnDemandRebuild {
  /** Places in the table of legs that have failed a write. The next daemon finds them again by itself. */
  readonly failed: number[] = [];
  /** {@link end} is under way. */
  isEnding = false;
  readonly #init: OnDemandInit;
  /** The kernel cannot take over, or need not. So each copy tries the failed stale legs again. They may have recovered. */
  #retriesStale = false;
  readonly #allowed = new Set<number>();

  constructor(init: OnDemandInit) {
    this.#init = init;
  }

  add(places: readonly number[]): void {
    const added = places.filter((place) => !this.failed.includes(place));
    this.failed.push(...added);
    this.#retriesStale &&= added.length === 0;
  }

  /** The legs for the next copy. Null: a stale leg would miss it. */
  usable({ legs, sources }: OpenLegs): OpenLegs | null {
    const failed = legs.filter((_, place) => this.failed.includes(place));
    const skipped = failed.filter((leg) => sources.includes(leg));
    if (skipped.length < failed.length && !this.#retriesStale) return null;
    return { legs, skipped, sources: sources.filter((leg) => !skipped.includes(leg)) };
  }

  /** Takes a copy that has failed to write these places. True: they had failed before, and the kernel may go on. */
  excuses(region: number, places: readonly number[]): boolean {
    const isExcused = this.#retriesStale && places.every((place) => this.failed.includes(place));
    if (isExcused) this.allowOnce(region);
    return isExcused;
  }

  /** The region's copy is good for one answer, and the region stays out of sync. */
  allowOnce(region: number): void {
    this.#allowed.add(region);
  }

  /** True once after {@link allowOnce}. The next query of the region begins another copy. */
  takeAllowed(region: number): boolean {
    return this.#allowed.delete(region);
  }

  /**
   * Returns the state for a kernel that waits for a region which cannot be copied. The kernel takes over once only
   * the first leg is recorded as complete. If that cannot be recorded, it has to write all legs, and the mode stays:
   * null. But without a readable source it would then read a stale leg. It never takes over with a stale leg first,
   * and need not if the failed stale legs were pulled: it cannot read those.
   */
  async end(hasSource: boolean, sources: readonly number[]): Promise<ResyncState | null> {
    const { recordFirstAlone, arePulled } = this.#init;
    this.isEnding = true;
    const targets = this.failed.filter((place) => !sources.includes(place));
    const areGone =
      hasSource && arePulled !== undefined && (await withTimeout(arePulled(targets), RECORD_MS_MAX)) === true;
    const isRecorded = !areGone && (await withTimeout(recordFirstAlone(), RECORD_MS_MAX)) === true;
    const mode = sources.includes(0) ? ResyncMode.KERNEL : ResyncMode.HALTED;
    if (isRecorded || !hasSource) return { mode, legs: this.failed };
    this.#retriesStale = true;
    return null;
  }
}
