import { it } from 'vitest';
import { FAULTS, STORM_MS, STORM_SEED, type StormInit, storm } from './storm.js';
import { useLab } from './support.js';

/** What differs between the machines of users, each once. */
const lab = useLab();

const MACHINES: readonly [string, StormInit][] = [
  [
    'four processors, legs with large sectors, direct reads and writes',
    { processors: 4, large: ['a', 'b'], faults: FAULTS, isDirect: true },
  ],
  [
    'the real-time kernel, one leg and the log device with large sectors',
    { processors: 2, realTime: true, large: ['b', 'log'], faults: FAULTS },
  ],
];

it.for(MACHINES)(
  `a mirror stays whole in a storm of faults: %s (DMLOG_STORM_SEED=${STORM_SEED})`,
  { tags: 'long', timeout: STORM_MS + 600_000 },
  ([, init]) => storm(lab(), init),
);
