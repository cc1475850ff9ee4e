import { expect, it } from 'vitest';
import { rehearse } from '../src/node/rehearsal.js';

it.each(['core', 'disk'] as const)(
  'a rehearsal of a %s log goes through all of a life and ends as it should',
  (kind) => {
    expect(rehearse(kind)).toBe(true);
  },
);
