import { Errno } from '@dmlog/protocol';
import type { LateReply } from '../../requests/served.js';

/** A read waits this long for the copy of another node, and then goes on without it. */
const ELSEWHERE_MS_MAX = 1000;

/**
 * What a request waits for:
 * - `running`: this daemon's copy, which has begun.
 * - `leased`: this daemon's copy under a lease.
 * - `unleased`: a copy to the stale legs, under a claim.
 * - `announcing`: the group, which learns of this daemon's copy.
 * - `elsewhere`: the copy of another node.
 * - `giving-up`: the group, which learns that the region cannot be copied before the next table.
 */
export type Wait = 'running' | 'leased' | 'unleased' | 'announcing' | 'elsewhere' | 'giving-up';

/** IS_REMOTE_RECOVERING, which comes before a write, or IN_SYNC. */
export interface Query {
  readonly seq: number;
  readonly port: number;
  readonly region: number;
  readonly isWrite: boolean;
}

interface HeldQueriesInit {
  /** Null: the log can answer. */
  readonly waitOf: (query: Query) => Wait | null;
  readonly giveUp: (region: number) => void;
  readonly announce: () => void;
  readonly reply: LateReply;
}

/** The kernel's requests that wait for a copy. The kernel is made to repeat them, and the log then answers. */
export class HeldQueries {
  readonly #init: HeldQueriesInit;
  readonly #waits = new Map<Query, Wait>();
  /** This region has waited too long for another node. Its next query does not. */
  #overdue = -1;

  constructor(init: HeldQueriesInit) {
    this.#init = init;
  }

  get isEmpty(): boolean {
    return this.#waits.size === 0;
  }

  /** The regions that wait for this, as of the last {@link review}. */
  regions(wait: Wait): number[] {
    return [...this.#waits].flatMap(([{ region }, its]) => (its === wait ? region : []));
  }

  /** False: the query need not wait. */
  hold(query: Query): boolean {
    const wait = this.#init.waitOf(query);
    const isOverdue = wait === 'elsewhere' && query.region === this.#overdue;
    this.#overdue = -1;
    if (wait === null || isOverdue) return false;
    this.#keep(query, wait);
    return true;
  }

  /** Lets the queries go that need not wait any longer. */
  review(): void {
    for (const query of [...this.#waits.keys()]) {
      const wait = this.#init.waitOf(query);
      if (wait === null) this.#repeat(query);
      else this.#keep(query, wait);
    }
  }

  #keep(query: Query, wait: Wait): void {
    if (this.#waits.get(query) === wait) return;
    this.#waits.set(query, wait);
    if (wait === 'elsewhere') setTimeout(() => this.#expire(query), ELSEWHERE_MS_MAX).unref();
    else if (wait === 'giving-up') this.#init.giveUp(query.region);
    else if (wait === 'announcing') this.#init.announce();
  }

  #expire(query: Query): void {
    if (this.#waits.get(query) !== 'elsewhere') return;
    this.#overdue = query.region;
    this.#repeat(query);
  }

  #repeat(query: Query): void {
    this.#waits.delete(query);
    this.#init.reply(query.seq, query.port, Errno.EAGAIN);
  }
}
