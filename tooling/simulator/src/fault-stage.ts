import type { Growth } from './growth.js';
import type { Mercy } from './mercy.js';
import type { Stage } from './stage.js';

/** The `World` as faults see it: with the actors that limit what may go wrong. */
export interface FaultStage extends Stage {
  readonly growth: Growth;
  readonly mercy: Mercy;
}
