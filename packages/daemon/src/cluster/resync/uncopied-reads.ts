import { POLL_MS, sleep, withTimeout } from '@dmlog/base';
import { type CopyPlan, type Leg, readsStaleLast, type SeenLeg } from '@dmlog/legs/internal';
import { STATUS_MS_MAX } from '../../leg-health/end-check.js';
import type { Query } from './held-queries.js';

interface UncopiedReadsInit {
  readonly readLetters: () => Promise<readonly SeenLeg[]>;
  /** False: a leg hangs. */
  readonly endsEarlierIo: (deviceNumbers: readonly string[]) => Promise<boolean>;
  readonly canRead: (deviceNumber: string, offsetSectors: number) => Promise<boolean>;
  /** Whether the disk is gone. The table keeps its number from going to another. */
  readonly isPulled: (deviceNumber: string) => Promise<boolean>;
  /** A suspend waits for the query. */
  readonly mayBeSuspending: () => boolean;
  /** Has the kernel ask again. */
  readonly repeat: (query: Query) => void;
}

/**
 * Finds the answer to IN_SYNC for a region of a rebuild that cannot be copied now: its target has failed, or the copy
 * waits for another node. "No" would fail the read if the first leg died (rule: stale legs are read last). If the
 * order of the legs does not allow "yes", such a read waits for the copy.
 */
export class UncopiedReads {
  readonly #init: UncopiedReadsInit;
  #found: { readonly region: number; readonly isInSync: boolean } | null = null;
  #waiting: Query | null = null;
  /** The kernel repeats a query each 15 s. A leg that hangs must not get a read each time. */
  #isChecking = false;

  constructor(init: UncopiedReadsInit) {
    this.#init = init;
  }

  /** Call it for each query. Null: the kernel is not repeating a query of {@link check}. */
  takeAnswer(region: number): boolean | null {
    const found = this.#found;
    this.#found = this.#waiting = null;
    return found?.region === region ? found.isInSync : null;
  }

  /**
   * Checks the sources, and has the kernel repeat the query. False: the log has to answer now.
   *
   * @param mayBeForWrite "no" would send that write to the first leg alone, unless a leg has a letter.
   */
  check(query: Query, plan: CopyPlan, mayBeForWrite = false): boolean {
    if (!readsStaleLast(plan) && mayBeForWrite) return false;
    this.#waiting = query;
    if (!this.#isChecking) void this.#answer(plan, mayBeForWrite);
    return true;
  }

  async #answer(plan: CopyPlan, mayBeForWrite: boolean): Promise<void> {
    this.#isChecking = true;
    let isInSync = await (readsStaleLast(plan) ? this.#hasSource(plan) : this.#answerOutOfOrder(plan));
    if (isInSync === false && mayBeForWrite)
      isInSync = (await this.#readLetters())?.every(({ health }) => health === 'A') ?? null;
    this.#isChecking = false;
    if (this.#waiting === null) return;
    this.#found = isInSync === null ? null : { region: this.#waiting.region, isInSync };
    this.#init.repeat(this.#waiting);
  }

  /**
   * For a table with a stale leg behind a source. Its place does not matter if it has a letter or was pulled. Otherwise
   * the answer is false while the kernel would read the first leg: it asks again if that read fails.
   */
  async #answerOutOfOrder(plan: CopyPlan): Promise<boolean | null> {
    const seen = (await this.#readLetters()) ?? [];
    const stale: Leg[] = [];
    for (const leg of plan.stale) if (await this.#mayServeRead(seen[plan.legs.indexOf(leg)])) stale.push(leg);
    if (readsStaleLast({ ...plan, stale }) && (await this.#hasSource(plan)) === true) return true;
    const [first] = seen;
    if (first === undefined || first.health === 'A') return false;
    if (this.#init.mayBeSuspending()) return false;
    await sleep(POLL_MS.progress, { ref: false });
    return null;
  }

  async #mayServeRead(leg: SeenLeg | undefined): Promise<boolean> {
    return leg === undefined || (leg.health === 'A' && !(await this.#init.isPulled(leg.deviceNumber)));
  }

  /**
   * Whether a source works, and cannot get a letter before the kernel has chosen a leg. Only the kernel's own I/O sets
   * letters, and its worker begins none while it waits for this answer. So the earlier I/O has to end first.
   * Null: a leg hangs.
   */
  async #hasSource({ legs, sources }: CopyPlan): Promise<boolean | null> {
    const before = (await this.#readLetters()) ?? [];
    if (!(await this.#init.endsEarlierIo(before.map(({ deviceNumber }) => deviceNumber)))) return null;
    for (const source of sources) {
      const place = legs.indexOf(source);
      const seen = before[place];
      if (seen?.health !== 'A') continue;
      const works = await this.#init.canRead(seen.deviceNumber, source.offsetSectors).catch(() => false);
      if (works && (await this.#readLetters())?.[place]?.health === 'A') return true;
    }
    return false;
  }

  #readLetters(): Promise<readonly SeenLeg[] | undefined> {
    return withTimeout(this.#init.readLetters(), STATUS_MS_MAX).catch(() => undefined);
  }
}
