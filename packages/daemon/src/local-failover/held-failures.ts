import type { RecordedLegs } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';
import type { LateReply } from '../requests/served.js';

/** The kernel repeats a request after 15 s, and nothing is written to the mirror meanwhile. */
const HELD_MS_MAX = 5000;

/**
 * Holds back answers to SET_REGION_SYNC 0. Without `handle_errors` the kernel acknowledges a write that a leg
 * failed as soon as it has this answer. The log device must first record which leg lacks the write.
 */
export class HeldFailures {
  readonly #reply: LateReply;
  #held: { readonly seq: number; readonly port: number }[] = [];
  #timer: NodeJS.Timeout | null = null;
  /** The last failure was recorded with one complete leg left, and that is still so. */
  #hasLastLeg = false;

  constructor(reply: LateReply) {
    this.#reply = reply;
  }

  /** Whether a failure could change this record. The last complete leg is never recorded as stale. */
  mayChange(recorded: RecordedLegs): boolean {
    return recorded.inTable > 1 && !(this.#hasLastLeg && hasOneComplete(recorded));
  }

  /** The failures until now are in this record. */
  recorded(legs: RecordedLegs | null): void {
    this.#hasLastLeg = hasOneComplete(legs);
    this.answer();
  }

  /** Some leg may have become complete. */
  forgetRecord(): void {
    this.#hasLastLeg = false;
  }

  hold(seq: number, port: number): void {
    this.#held.push({ seq, port });
    this.#timer ??= setTimeout(() => this.answer(), HELD_MS_MAX);
  }

  answer(): void {
    const held = this.#held;
    this.drop();
    for (const { seq, port } of held) this.#reply(seq, port, 0);
  }

  /** Leaves the held requests to the next daemon. The kernel repeats them. */
  drop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    this.#held = [];
  }
}

export const hasOneComplete = (legs: RecordedLegs | null): boolean =>
  legs?.devices.filter(isComplete).length === 1;
