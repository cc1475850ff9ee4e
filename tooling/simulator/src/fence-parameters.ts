import type { Random } from './random.js';

/** How well the fence device of a run works. */
export interface FenceParameters {
  /** From the question to the power cut, and again from that to the answer. */
  readonly delayStepsMax: number;
  /** Of each attempt on a machine that runs. */
  readonly failChance: number;
}

export function drawFencing(random: Random): FenceParameters {
  return { delayStepsMax: random.pick([10, 300, 3000]), failChance: random.pick([0, 0.5, 0.95]) };
}
