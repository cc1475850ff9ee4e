import { withTimeout } from '@dmlog/base';
import { areReadLast, type CopyPlan, type Leg, legReadNext, type SeenLeg } from '@dmlog/legs/internal';
import type { Effects } from '@dmlog/log';
import { STATUS_MS_MAX } from '../../leg-health/end-check.js';
import type { Query } from './held-queries.js';

interface UncopiedReadsInit {
  readonly readLetters: () => Promise<readonly SeenLeg[]>;
  /** Has the kernel ask again. */
  readonly repeat: (query: Query) => void;
}

/**
 * Answers IN_SYNC between the failure of a rebuild's target and its drop, which may wait for another node. "No" would
 * fail the read if the first leg died too (rule: stale legs are read last).
 */
export class UncopiedReads {
  readonly #init: UncopiedReadsInit;
  /** The letters for the query that the kernel is repeating. */
  #found: { readonly region: number; readonly seen: readonly SeenLeg[] } | null = null;

  constructor(init: UncopiedReadsInit) {
    this.#init = init;
  }

  /** Call it for each query. `plan`: null unless this is such a read. True: the log must not see the query. */
  takes(query: Query, plan: CopyPlan | null, effects: Effects): boolean {
    const found = this.#found;
    this.#found = null;
    if (plan === null) return false;
    const placesOf = (legs: readonly Leg[]): number[] => legs.map((leg) => plan.legs.indexOf(leg));
    const sources = placesOf(plan.sources);
    if (!areReadLast(placesOf(plan.stale), sources)) return false;
    if (found?.region !== query.region) {
      effects.later();
      void this.#readLetters(query);
      return true;
    }
    // The kernel reads a first leg without a failure whatever the answer, and asks again if that read fails.
    const next = legReadNext(found.seen);
    if (next !== 0 && !sources.includes(next)) return false;
    effects.value(1);
    return true;
  }

  async #readLetters(query: Query): Promise<void> {
    const { readLetters, repeat } = this.#init;
    const seen = await withTimeout(
      readLetters().catch(() => []),
      STATUS_MS_MAX,
    );
    this.#found = { region: query.region, seen: seen ?? [] };
    repeat(query);
  }
}
