/** Orders the steps by which extents become hot and cold (rule: hot means durably dirty). Pure. */
import { areSameRuns, mergeRuns, type RegionRuns } from '@dmlog/log/internal';

/** What the daemon has found at one poll. */
export interface HotObservation {
  /** The regions that the routing device sends past the log. Null: a command may still change them. */
  readonly routed: RegionRuns | null;
  /** The routing device needs a reload anyway. */
  readonly isOutdated: boolean;
  /** The legs and the log allow hot extents. */
  readonly isAllowed: boolean;
  /** The regions of the last `keep` are dirty on stable media. */
  readonly isDurable: boolean;
  /** What should be hot. Null: there is no new choice. */
  readonly chosen: RegionRuns | null;
}

export interface HotStep {
  /** The regions that the log has to keep dirty. Null: the same as before. Do this first. */
  readonly keep: RegionRuns | null;
  /** The hot regions of the next routing table. Null: no table is due. */
  readonly route: RegionRuns | null;
}

/**
 * A hot write passes two devices: the routing device, and the read device. It bypasses the log only while
 * the latter is *open*, that is, live with a table of legs.
 *
 * Invariant: while the read device is open, the log keeps every routed region durably dirty.
 *
 * - Heating: the log marks the regions, the marks become durable, and then they are routed.
 * - Cooling: the routing table is reloaded, which waits for the writes under way. Then the log lets go.
 * - Before the mirror's table changes, the read device is closed, and the log lets go at once. That device
 *   opens again only when nothing is routed.
 */
export class HotState {
  /** Whether the log keeps the routed regions. `unknown`: the read device was not seen yet. */
  #marks: 'unknown' | 'kept' | 'given-up' = 'unknown';
  /** The next routes, while their marks are on the way. */
  #warming: RegionRuns | null = null;
  #isCold = false;

  /** Nothing is routed, and no command is under way. So the read device may get any table. */
  get isCold(): boolean {
    return this.#isCold;
  }

  /** The read device may get another table of the same legs. */
  get areMarksKept(): boolean {
    return this.#marks === 'kept';
  }

  /** Writes may have passed the log since the letters of the read device were last read. */
  get mayBeHot(): boolean {
    return !this.#isCold && this.#marks !== 'given-up';
  }

  get isWarming(): boolean {
    return this.#warming !== null;
  }

  /**
   * Records what a poll has found while no command ran. Routes that an earlier daemon left open have their
   * marks.
   */
  observe(routed: RegionRuns | null, reads: 'open' | 'closed' | 'unknown'): void {
    this.#isCold = routed?.length === 0;
    if (this.#isCold) this.#marks = 'kept';
    else if (this.#marks === 'unknown' && reads !== 'unknown')
      this.#marks = reads === 'open' ? 'kept' : 'given-up';
  }

  /** The read device is closed, and the log is to keep nothing from now on. */
  giveUp(): void {
    this.#marks = 'given-up';
    this.#warming = null;
  }

  step({ routed, isOutdated, isAllowed, isDurable, chosen }: HotObservation): HotStep {
    if (this.#marks === 'unknown') return { keep: null, route: null };
    const isKept = this.#marks === 'kept';
    if (routed === null) return { keep: isKept ? null : [], route: null };
    if (!isKept || !isAllowed || isOutdated) {
      this.#warming = null;
      return this.#route(isKept ? routed : [], routed.length > 0 || isOutdated ? [] : null);
    }
    const warming = this.#warming;
    if (warming !== null) {
      if (!isDurable) return { keep: null, route: null };
      this.#warming = null;
      return this.#route(null, warming);
    }
    if (chosen === null || areSameRuns(chosen, routed)) return { keep: routed, route: null };
    const both = mergeRuns([...routed, ...chosen]);
    if (areSameRuns(both, routed)) return this.#route(routed, chosen);
    this.#warming = chosen;
    return { keep: both, route: null };
  }

  #route(keep: RegionRuns | null, route: RegionRuns | null): HotStep {
    if (route !== null) this.#isCold = false;
    return { keep, route };
  }
}
