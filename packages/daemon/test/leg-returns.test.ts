import { expect, it } from 'vitest';
import { stayingLegs } from '../src/failover/leg-returns.js';
import { leg } from './helpers/mirror-machine.js';

it('a table that takes a leg back begins with a complete leg', () => {
  const devices = [{ ...leg(0), staleSince: 1 }, leg(1), { ...leg(2), staleSince: 1 }];
  expect(stayingLegs({ devices, inTable: 2, boot: null })).toEqual([devices[1], devices[0]]);
});
