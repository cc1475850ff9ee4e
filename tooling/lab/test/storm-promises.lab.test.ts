import { it } from 'vitest';
import { STORM_MS, STORM_SEED, storm } from './storm.js';
import { useLab } from './support.js';

const lab = useLab();

it(
  `a mirror on two processors and mixed sectors outlives its daemon and a leg (DMLOG_STORM_SEED=${STORM_SEED})`,
  () => storm(lab(), { processors: 2, large: ['b', 'log'], faults: ['kill', 'loseLeg'] }),
  STORM_MS + 600_000,
);
