import { it } from 'vitest';
import { STORM_MS, STORM_SEED, storm } from './storm.js';
import { useLab } from './support.js';

/** The part of the storms that `npm test` runs. */
const lab = useLab();

it(
  `a mirror on two processors and mixed sectors outlives its daemon and a leg (DMLOG_STORM_SEED=${STORM_SEED})`,
  { timeout: STORM_MS + 600_000 },
  () => storm(lab(), { processors: 2, large: ['b', 'log'], faults: ['kill', 'loseLeg'] }),
);
