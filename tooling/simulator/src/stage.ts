import type { SimulatedNetwork } from '@dmlog/cluster';
import type { Checks } from './checks.js';
import type { Coverage } from './coverage.js';
import type { Machine } from './machine.js';
import type { Parameters } from './parameters.js';
import type { Random } from './random.js';
import type { Situations } from './situations.js';
import type { Watched } from './watched.js';

/** The `World` as its actors see it: workload, operator, growth and faults. */
export interface Stage {
  readonly parameters: Parameters;
  readonly random: Random;
  readonly coverage: Coverage;
  readonly machines: readonly Machine[];
  readonly volumes: readonly Watched[];
  readonly network: SimulatedNetwork | null;
  readonly checks: Checks;
  readonly situations: Situations;
  /** Adds a line to the story. */
  tell(line: string): void;
}
