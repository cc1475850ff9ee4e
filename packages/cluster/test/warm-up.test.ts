import { expect, it } from 'vitest';
import { warmUpCluster } from '../src/node/warm-up.js';

it.each(['core', 'disk'] as const)(
  'the warm-up of a %s log runs through joins and restarts, and ends with live mirrors',
  (kind) => {
    expect(warmUpCluster(kind)).toBe(true);
  },
);
