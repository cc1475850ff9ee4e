import {
  type FailureCounts,
  inheritFailures,
  type LegEffect,
  type LegState,
  type LegStep,
  newLegState,
  type RecordFacts,
  type Situation,
  stepCopied,
  stepLegs,
} from '@dmlog/legs/internal';
import { type LoggedMirror, logFlapping } from './messages.js';

/** The effects on the mirror's log. The caller performs them in their order. */
export type LogEffect = Exclude<LegEffect, { kind: 'flapping' }>;

/** Runs the state machine of legs for one mirror, local or clustered. */
export class LegMachine {
  readonly #mirror: LoggedMirror;
  #state = newLegState();

  constructor(mirror: LoggedMirror) {
    this.#mirror = mirror;
  }

  get state(): LegState {
    return this.#state;
  }

  /** Begins anew from the record. Only the recent failures of each leg are remembered. */
  restart(): void {
    this.#state = newLegState(this.#state.flaps);
  }

  /** While another node runs the state machine. */
  inherit(counts: FailureCounts, nowMs: number): void {
    this.#state = inheritFailures(this.#state, counts, nowMs);
  }

  step(now: Situation): LogEffect[] {
    return this.#advance(stepLegs(this.#state, now));
  }

  /** See `stepCopied`. */
  copied(key: string, record: RecordFacts): LogEffect[] {
    return this.#advance(stepCopied(this.#state, key, record));
  }

  #advance({ state, effects }: LegStep): LogEffect[] {
    this.#state = state;
    for (const effect of effects) if (effect.kind === 'flapping') logFlapping(this.#mirror, effect);
    return effects.filter((effect) => effect.kind !== 'flapping');
  }
}
