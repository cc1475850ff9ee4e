import { withTimeout } from '@dmlog/base';
import { Errno } from '@dmlog/protocol';
import type { LateAnswers } from '../requests/served.js';

/** A lost reply delays `dmsetup status` by 15 s. The kernel swaps no table meanwhile, so giving up gains no time. */
export const STATUS_MS_MAX = 35_000;

interface EndingTable<Found> extends Pick<LateAnswers, 'reply' | 'whenServed'> {
  /** False: this table ends without a check. */
  readonly isDue: () => boolean;
  /** Never rejects. */
  readonly check: () => Promise<Found>;
  /** All I/O of the mirror waits for the check, and the kernel repeats a request after 15 s. */
  readonly msMax: number;
  /** Resolves when other I/O has ended that may show a failed leg. Null: none is under way. */
  readonly otherIo?: () => Promise<unknown> | null;
  /** Puts the result on record. Null: the log may see POSTSUSPEND now. */
  readonly record?: () => Promise<unknown> | null;
}

/**
 * Holds POSTSUSPEND until the legs of a table are checked (rule: a table ends with a check). That is the only moment
 * for it: no write is under way any more, and the kernel still shows this table's letters. The next table would
 * copy from a leg that has failed under this one.
 */
export class EndCheck<Found> {
  /** Null: the check has not ended. `found` is undefined if it has taken too long. */
  result: { readonly found: Found | undefined } | null = null;
  readonly #table: EndingTable<Found>;
  #checking: Promise<void> | null = null;

  constructor(table: EndingTable<Found>) {
    this.#table = table;
  }

  /** True: the log must not see this POSTSUSPEND yet. The kernel is asked to repeat it. */
  defers(seq: number, port: number): boolean {
    const { otherIo, record, whenServed, reply } = this.#table;
    const wait = otherIo?.() ?? this.#check() ?? record?.() ?? null;
    void wait?.then(() => whenServed(() => reply(seq, port, Errno.EAGAIN)));
    return wait !== null;
  }

  /** The same table takes writes again. */
  resumes(): void {
    this.result = this.#checking = null;
  }

  #check(): Promise<void> | null {
    const { isDue, check, msMax } = this.#table;
    if (this.result !== null || !isDue()) return null;
    const checking: Promise<void> =
      this.#checking ??
      withTimeout(check(), msMax).then((found) => {
        if (this.#checking === checking) this.result = { found };
      });
    this.#checking = checking;
    return checking;
  }
}
