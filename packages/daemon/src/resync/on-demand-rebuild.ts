import { sleep, withTimeout } from '@dmlog/base';
import { areReadLast, legReadNext, ResyncMode, type ResyncState, type SeenLeg } from '@dmlog/legs/internal';
import { STATUS_MS_MAX } from '../leg-health/end-check.js';
import type { OpenLegs } from './running-copies.js';

/** All I/O of the mirror waits for the record, and so does the reload that drops a failed leg. */
const RECORD_MS_MAX = 2000;
/** The pause before the next copy while no source works. */
const RETRY_MS = 1000;

export interface OnDemandInit {
  /**
   * Records all legs but the first as stale, and ends their direct reads, unless the first was pulled. False: the
   * first is stale itself.
   */
  readonly recordFirstAlone: () => Promise<boolean>;
  /** Whether the disks at these places in the table are gone. Never rejects. Absent: that is unknown. */
  readonly arePulled?: (places: readonly number[]) => Promise<boolean>;
  /** Whether the first leg is attached, and cannot be read. Never rejects. Absent: that is unknown. */
  readonly isFirstFailing?: () => Promise<boolean>;
  readonly readLetters?: (() => Promise<readonly SeenLeg[]>) | undefined;
  /** Whether no read enters the mirror. Absent: reads may. */
  readonly isBypassed?: () => boolean;
  /** No read meets a write in this table (`RebuildGate`), so the kernel asks before each read. Absent: reads may. */
  readonly isGated?: () => boolean;
  /** Waits for the I/O that could give a leg a letter before the kernel has chosen one. False: a leg hangs. */
  readonly endsEarlierIo?: () => Promise<boolean>;
}

/**
 * The failed legs of a rebuild in mode `ON_DEMAND`, and the end of that mode. A source may miss a copy, as it has
 * all acknowledged data anyway. A stale leg may only if the kernel would not read it.
 */
export class OnDemandRebuild {
  /** Places in the table of legs that have failed a write. The next daemon finds them again by itself. */
  readonly failed: number[] = [];
  /** {@link decide} is under way. */
  isDeciding = false;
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

  /** The next query of the region is answered with "in sync", and the region stays out of sync. */
  allowOnce(region: number): void {
    this.#allowed.add(region);
  }

  /** True once after {@link allowOnce}. The next query of the region begins another copy. */
  takeAllowed(region: number): boolean {
    return this.#allowed.delete(region);
  }

  /**
   * Returns the state for a kernel that waits for regions which cannot be copied. Null: the mode stays. The kernel may
   * use them without a copy while its next read would go to a leg with the data (rule: stale legs are read last). It
   * asks again after a failed read.
   */
  async decide(
    hasSource: boolean,
    sources: readonly number[],
    regions: readonly number[],
  ): Promise<ResyncState | null> {
    this.isDeciding = true;
    if (hasSource && this.#init.isBypassed?.() === true) return this.#allow(regions);
    const targets = this.failed.filter((place) => !sources.includes(place));
    const readsLetters = (hasSource || !sources.includes(0)) && regions.length > 0;
    if (readsLetters && (await this.#init.endsEarlierIo?.()) === false) return null;
    const seen = readsLetters ? await this.#readLetters() : [];
    const stale = [...seen.keys()].filter((place) => place > 0 && !sources.includes(place));
    if (stale.length === 0) return this.#end(hasSource, sources, targets);
    const next = await this.#findNextRead(seen, stale);
    // Once a leg has failed, the kernel holds each write to a region that is out of sync (dm-raid1.c, do_writes).
    if (hasSource ? stale.includes(next) : next !== 0) return { mode: ResyncMode.KERNEL, legs: this.failed };
    const readable = stale.filter((place) => seen[place]?.health === 'A');
    const mayReadUnasked = this.#init.isGated?.() !== true && !areReadLast(readable, sources);
    const needsCopy = mayReadUnasked || (next === 0 && !sources.includes(0));
    if (hasSource && needsCopy) return this.#end(true, sources, targets);
    return this.#allow(regions);
  }

  /** A stale leg that was pulled may have no letter yet. Its read fails, and the kernel goes on to the next leg. */
  async #findNextRead(seen: readonly SeenLeg[], stale: readonly number[]): Promise<number> {
    const next = legReadNext(seen);
    const isPulled = stale.includes(next) && this.#init.arePulled?.([next]);
    if (!isPulled || (await withTimeout(isPulled, RECORD_MS_MAX)) !== true) return next;
    return this.#findNextRead(
      seen.map((leg, place) => (place === next ? { ...leg, health: 'D' } : leg)),
      stale,
    );
  }

  #allow(regions: readonly number[]): null {
    for (const region of regions) this.allowOnce(region);
    return null;
  }

  /** If the first leg recovered, the kernel would write it alone, while another source could still start the mirror. */
  async #mayOutdateSource(sources: readonly number[]): Promise<boolean> {
    if (sources.length < 2 || !sources.includes(0)) return false;
    return (await this.#readLetters()).every(({ health }) => health === 'A');
  }

  /** Empty: they cannot be read. */
  async #readLetters(): Promise<readonly SeenLeg[]> {
    const reading = this.#init.readLetters?.().catch(() => []);
    return (reading && (await withTimeout(reading, STATUS_MS_MAX))) ?? [];
  }

  /**
   * The kernel takes over once only the first leg is recorded as complete. If that cannot be recorded, it has to write
   * all legs, and the mode stays: null. But without a readable source it would then read a stale leg. It never takes
   * over with a stale leg first, and need not if the failed `targets` were pulled: it cannot read those.
   */
  async #end(
    hasSource: boolean,
    sources: readonly number[],
    targets: readonly number[],
  ): Promise<ResyncState | null> {
    const { recordFirstAlone, arePulled, isFirstFailing } = this.#init;
    // Rule: the survivor proves that it works.
    const isUnproven = !hasSource && (await isFirstFailing?.()) === true;
    const areGone =
      hasSource && arePulled !== undefined && (await withTimeout(arePulled(targets), RECORD_MS_MAX)) === true;
    const isRecorded =
      !areGone && !isUnproven && (await withTimeout(recordFirstAlone(), RECORD_MS_MAX)) === true;
    const mode = sources.includes(0) ? ResyncMode.KERNEL : ResyncMode.HALTED;
    if (!isRecorded && !hasSource && (await this.#mayOutdateSource(sources)))
      return sleep(RETRY_MS).then(() => null);
    if (isRecorded || !hasSource) return { mode, legs: this.failed };
    this.#retriesStale = true;
    return null;
  }
}
