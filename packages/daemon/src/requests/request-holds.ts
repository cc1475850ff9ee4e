import { Errno } from '@dmlog/protocol';
import type { LateReply } from './served.js';

interface Hold {
  /** Several pieces of work may overlap. */
  works: number;
  readonly requests: { readonly seq: number; readonly port: number }[];
}

/** Keeps the requests of a mirror unanswered while the daemon writes a leg, so that no write of the kernel begins. */
export class RequestHolds {
  /** By the log's uuid. */
  readonly #holds = new Map<string, Hold>();
  readonly #reply: LateReply;
  #isClosed = false;

  constructor(reply: LateReply) {
    this.#reply = reply;
  }

  get isEmpty(): boolean {
    return this.#holds.size === 0;
  }

  /** True: the log must not see this request yet. The kernel is made to repeat it. */
  defers(uuid: string, seq: number, port: number): boolean {
    return this.#holds.get(uuid)?.requests.push({ seq, port }) !== undefined;
  }

  /** Runs `work` at once. No request for a log of this uuid is answered until it has ended. */
  async during(uuid: string, work: () => Promise<void>): Promise<void> {
    const hold = this.#holds.get(uuid) ?? { works: 0, requests: [] };
    this.#holds.set(uuid, hold);
    hold.works++;
    try {
      await work();
    } finally {
      if (--hold.works === 0) this.#release(uuid, hold);
    }
  }

  /** Leaves the held requests to the next daemon. */
  close(): void {
    this.#isClosed = true;
  }

  #release(uuid: string, { requests }: Hold): void {
    this.#holds.delete(uuid);
    if (!this.#isClosed) for (const { seq, port } of requests) this.#reply(seq, port, Errno.EAGAIN);
  }
}
