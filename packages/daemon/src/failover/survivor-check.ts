import { withTimeout } from '@dmlog/base';
import type { Effects, RecordedLeg, RecordedLegs } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';

/** All I/O of the mirror waits for the check. After this time no leg has passed it. */
const CHECK_MS_MAX = 1000;

interface SurvivorCheckInit {
  /** `major:minor` of those legs that take a flush, and have failed no I/O of the kernel. */
  readonly findSound: (legs: readonly RecordedLeg[]) => Promise<readonly string[]>;
  /** Has the kernel repeat a request. */
  readonly again: (seq: number, port: number) => void;
}

/**
 * Finds the legs that are still complete when a table ends because another leg has failed. One of them may have
 * lost its cache since the drop was planned. POSTSUSPEND is the only moment to rule that out: no write is under
 * way any more, and the kernel still shows this table's letters.
 */
export class SurvivorCheck {
  readonly #init: SurvivorCheckInit;
  #sound: readonly string[] | null = null;
  #checking: Promise<void> | null = null;
  #isVoid = false;

  constructor(init: SurvivorCheckInit) {
    this.#init = init;
  }

  /** `major:minor` of the legs that have passed. */
  get sound(): readonly string[] {
    return this.#isVoid ? [] : (this.#sound ?? []);
  }

  /** A leg may lack writes, and no letter would show which. */
  giveUp(): void {
    this.#isVoid = true;
  }

  /** The same table is resumed and takes writes again, so an earlier check is void. */
  resumes(): void {
    if (this.#checking !== null) this.giveUp();
  }

  /** True: the log must not see this POSTSUSPEND yet. */
  defers({ devices, inTable }: RecordedLegs, seq: number, port: number, effects: Effects): boolean {
    const complete = devices.slice(0, inTable).filter(isComplete);
    if (this.#isVoid || this.#sound !== null || complete.length < 2 || complete.length === inTable)
      return false;
    this.#checking ??= this.#check(complete);
    void this.#checking.then(() => this.#init.again(seq, port));
    effects.later();
    return true;
  }

  async #check(legs: readonly RecordedLeg[]): Promise<void> {
    const found = this.#init.findSound(legs).catch(() => []);
    this.#sound = (await withTimeout(found, CHECK_MS_MAX)) ?? [];
  }
}
