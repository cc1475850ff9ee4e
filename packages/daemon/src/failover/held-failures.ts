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

  constructor(reply: LateReply) {
    this.#reply = reply;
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
