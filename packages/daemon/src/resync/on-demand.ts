import { withTimeout } from '@dmlog/base';
import { ResyncMode, type ResyncState } from '@dmlog/legs/internal';
import type { OpenLegs } from './copy-runs.js';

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

  constructor(recordFirstAlone: () => Promise<boolean>) {
    this.#recordFirstAlone = recordFirstAlone;
  }

  add(places: readonly number[]): void {
    this.failed.push(...places.filter((place) => !this.failed.includes(place)));
  }

  /** The legs for the next copy. Null: a stale leg would miss it. */
  usable({ legs, sources }: OpenLegs): OpenLegs | null {
    const skipped = legs.filter((_, place) => this.failed.includes(place));
    if (!skipped.every((leg) => sources.includes(leg))) return null;
    return { legs, skipped, sources: sources.filter((leg) => !skipped.includes(leg)) };
  }

  /**
   * Returns the state for a kernel that waits for a region which cannot be copied. The kernel takes over once only
   * the first leg is recorded as complete. If that cannot be recorded, it has to write all legs. But without a
   * readable source it would then read a stale leg.
   */
  async end(hasSource: boolean): Promise<ResyncState> {
    this.isEnding = true;
    const isRecorded = (await withTimeout(this.#recordFirstAlone(), RECORD_MS_MAX)) === true;
    return { mode: isRecorded || !hasSource ? ResyncMode.KERNEL : ResyncMode.HALTED, legs: this.failed };
  }
}
