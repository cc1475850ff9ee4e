import { parseJson } from '@dmlog/base';
import type { Failures } from '@dmlog/legs/internal';
import * as z from 'zod';
import type { RuntimeRecord } from '../../state/runtime-record.js';

/** In place of a key: the table has to be reloaded, whatever the directive says. */
export const WRONG = 'wrong';
/** Like {@link WRONG}, for a table that writes all the right legs. */
export const PADDED = 'padded';

const Kept = z.object({
  /** The key of the legs that this node's table was last found, or made, to have. */
  followed: z.string().nullable(),
  /** clusterd has suspended the mirror, and has to resume it. */
  isHalted: z.boolean(),
  /** clusterd's suspend is under way. It outlives the daemon, and may wait behind a resume. */
  isSuspending: z.boolean().default(false),
  /** The nodes that could end a halt while no daemon runs here. See `Resumers`. */
  haltedPeers: z.array(z.number()).default([]),
  /** See {@link Failures}. A leg reports lost writes only once. */
  failed: z.array(z.string()).default([]),
  pulled: z.array(z.string()).default([]),
  unread: z.array(z.string()).default([]),
  unflushed: z.array(z.string()).default([]),
});

/** What this node knows of its table and its failed legs. It outlives the daemon. */
export class FollowerState {
  /** It is saved with the next change of any other field. */
  isSuspending: boolean;
  readonly #file: RuntimeRecord | null;
  #kept: z.infer<typeof Kept>;

  constructor(file: RuntimeRecord | null) {
    this.#file = file;
    this.#kept = parseJson(Kept, file?.read()) ?? Kept.parse({ followed: null, isHalted: false });
    this.isSuspending = this.#kept.isSuspending;
  }

  get followed(): string | null {
    return this.#kept.followed;
  }

  get isHalted(): boolean {
    return this.#kept.isHalted;
  }

  get haltedPeers(): readonly number[] {
    return this.#kept.haltedPeers;
  }

  get failures(): Failures {
    return this.#kept;
  }

  /** This node's table has, or had, the legs of a directive. */
  get wasVerified(): boolean {
    return this.followed !== null && this.followed !== WRONG;
  }

  /** Whether a write of this node's table could miss one of the legs of this key. Null: no directive names legs. */
  missesLeg(key: string | null): boolean {
    const { followed } = this;
    return followed === WRONG || (key !== null && ![null, PADDED, key].includes(followed));
  }

  /**
   * The daemon knows no table of the log any more. One that an earlier daemon has loaded may still follow. A suspend
   * that is under way then reaches that table, and has to be resumed.
   */
  discard(): void {
    const { isSuspending } = this;
    this.#file?.write(isSuspending ? { followed: null, isHalted: true, isSuspending } : null);
  }

  save(changes: Partial<Omit<z.infer<typeof Kept>, 'isSuspending'>>): void {
    this.#kept = { ...this.#kept, ...changes, isSuspending: this.isSuspending };
    this.#file?.write(this.#kept);
  }
}
