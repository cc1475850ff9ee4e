import type { ClusterEffects } from '../cluster-effects.js';

/** A request that is answered later. */
export interface Waiter {
  readonly seq: number;
  readonly port: number;
}

/** Answers all waiters, and forgets them. */
export function answerAll(waiters: Waiter[], errno: number, effects: ClusterEffects): void {
  for (const { seq, port } of waiters.splice(0)) effects.late.push(seq, port, errno);
}
