import { withTimeout } from '@dmlog/base';
import { ResyncMode, type ResyncState } from '@dmlog/legs/internal';
import type { OpenLegs } from './running-copies.js';

/** All I/O of the mirror waits for the record, and so does the reload that drops a failed leg. */
const RECORD_MS_MAX = 2000;

/**
 * The failed legs of a rebuild in mode `ON_DEMAND`, and the end of that mode. A source may miss a copy, as it has
 * all acknowledged data anyway. A stale leg may not: the kernel could read it.
 */
export class OnDemand {
  /** Places in the table of legs that have failed a write. The next daemon finds them again by itself. */
  readonly failed: number[] = [];
  /** {@link end} is under way. */
  isEnding = false;
  readonly #recordFirstAlone: () => Promise<boolean>;
  /** The kernel cannot take over, so each copy tries the failed stale legs again. They may have recovered. */
  #retriesStale = false;
  /** Regions whose last copy has reached all legs but those. */
  readonly #missed = new Set<number>();

  constructor(recordFirstAlone: () => Promise<boolean>) {
    this.#recordFirstAlone = recordFirstAlone;
  }

  add(places: readonly number[]): void {
    this.failed.push(...places.filter((place) => !this.failed.includes(place)));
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
    if (isExcused) this.#missed.add(region);
    return isExcused;
  }

  /** True once after {@link excuses}. The next query of the region begins another copy. */
  takeMissed(region: number): boolean {
    return this.#missed.delete(region);
  }

  /**
   * Returns the state for a kernel that waits for a region which cannot be copied. The kernel takes over once only
   * the first leg is recorded as complete. If that cannot be recorded, it has to write all legs, and the mode stays:
   * null. But without a readable source it would then read a stale leg. It never takes over with a stale leg first.
   */
  async end(hasSource: boolean, isFirstSource: boolean): Promise<ResyncState | null> {
    this.isEnding = true;
    const isRecorded = (await withTimeout(this.#recordFirstAlone(), RECORD_MS_MAX)) === true;
    const mode = isFirstSource ? ResyncMode.KERNEL : ResyncMode.HALTED;
    if (isRecorded || !hasSource) return { mode, legs: this.failed };
    this.#retriesStale = true;
    return null;
  }
}
