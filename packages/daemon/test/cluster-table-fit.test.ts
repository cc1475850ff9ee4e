import { expect, it } from 'vitest';
import { fitOf, type SeenTable } from '../src/cluster/legs/own-table.js';
import { leg } from './helpers/mirror-machine.js';
import { sharedLeg } from './helpers/shared-leg.js';

const tableOf = (names: string, more: Partial<SeenTable>): SeenTable => ({
  device: {} as SeenTable['device'],
  legs: [...names].map((identity, i) => ({ ...leg(i), identity, name: identity, isStandIn: false })),
  ...{ repeatsLeg: false, isLabelled: false, isGuessed: false, whyUnsupported: null },
  ...more,
});

it.for([
  ['ab', {}, 'same'],
  ['ba', {}, 'other'],
  ['cd', {}, 'unrelated'],
  ['ab', { isLabelled: true }, 'same'],
  ['cd', { isLabelled: true }, 'other'],
  ['ab', { isLabelled: true, isGuessed: true }, 'other'],
] as const)('a table of %s with %j is %s for a group that uses ab', ([names, more, fit]) => {
  expect(fitOf(tableOf(names, more), { used: [sharedLeg('a'), sharedLeg('b')], missing: [] })).toBe(fit);
});
