import type { CoreLog } from '@dmlog/log';
import { type OpenLegs, type Run, RunningCopies, type RunningCopiesInit } from './running-copies.js';

export interface CopyRunsInit extends Omit<RunningCopiesInit, 'parameters'> {
  readonly log: CoreLog;
}

/** Chooses the next copies of a local table. */
export class CopyRuns {
  /** Regions that are out of sync, and marked by the kernel. Background copies leave them for later. */
  readonly written = new Set<number>();
  /** Background copies have reached the end of the mirror. Only regions that they had to skip are left. */
  hasPassedAll = false;
  readonly #init: CopyRunsInit;
  readonly #running: RunningCopies;
  /** Regions below it are in sync, being copied, or were skipped. */
  #cursor = 0;

  constructor(init: CopyRunsInit) {
    this.#init = init;
    this.#running = new RunningCopies({ parameters: init.log.parameters, ...init });
  }

  get isIdle(): boolean {
    return this.#running.isIdle;
  }

  /** Every region that is left is being written. */
  get isBlocked(): boolean {
    return this.hasPassedAll && this.isIdle && this.written.size > 0 && this.#firstDue(0) < 0;
  }

  has(region: number): boolean {
    return this.#running.has(region);
  }

  /** See `RunningCopies.share`. */
  share(): void {
    this.#running.share();
  }

  /** Copies a region that the kernel waits for, regardless of the rate limits. */
  beginUrgent(region: number, legs: OpenLegs): void {
    if (this.#isDue(region)) this.#running.begin({ from: region, to: region + 1 }, legs, true);
  }

  /** Begins the next copies in ascending order, as far as the limits allow. */
  beginBackground(legs: OpenLegs): void {
    const running = this.#running;
    while (running.hasRoom) {
      const run = this.#next();
      if (run === null || running.pauses(this.#init.limits.bytesPerSecond())) return;
      if (!running.begin(run, legs, false)) return;
      this.#cursor = run.to;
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
    // Writes that were answered early wait for no copy of their own, but share the disks with this one.
    const end = from + (this.written.size > 0 ? this.#running.runRegionsMax : this.#running.nextRunRegions);
    let to = from + 1;
    while (to < end && this.#isDue(to)) to++;
    return { from, to };
  }
}
