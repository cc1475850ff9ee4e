import { it } from 'vitest';
import { FAULTS, STORM_MS, STORM_SEED, type StormInit, storm } from './storm.js';
import { useLab } from './support.js';

/** What differs between the machines of users, each once. */
const lab = useLab();

const MACHINES: readonly [string, StormInit][] = [
  ['two processors, mixed sectors', { processors: 2, large: ['b', 'log'], faults: ['kill', 'loseLeg'] }],
  ['four processors, legs with large sectors', { processors: 4, large: ['a', 'b'], faults: FAULTS }],
  [
    'the real-time kernel, a log device with large sectors',
    { processors: 2, realTime: true, large: ['log'], faults: FAULTS },
  ],
];

it.for(MACHINES)(
  `a mirror stays whole in a storm of faults: %s (DMLOG_STORM_SEED=${STORM_SEED})`,
  { timeout: STORM_MS + 600_000 },
  async ([, init], { skip }) => {
    skip(
      init.faults === FAULTS && STORM_MS === 0,
      'all faults take minutes on an emulator: npm run test:storm runs it',
    );
    await storm(lab(), init);
  },
);
