import pino from 'pino';
import { expect, it } from 'vitest';
import { logAdded, logDropped } from '../src/failover/messages.js';
import { sharedLeg } from './helpers/shared-leg.js';

it('leaves the name of a clustered mirror to the logger, which looks it up', () => {
  const fields: object[] = [];
  const log = (about: Record<string, unknown>) => {
    fields.push(about);
    return about;
  };
  const mirror = { uuid: 'U', logger: pino({ formatters: { log } }, { write: () => {} }) };
  logDropped(mirror, [sharedLeg('a')], [sharedLeg('b')]);
  logAdded(mirror, [sharedLeg('a')]);
  logAdded({ ...mirror, name: 'm' }, [sharedLeg('a')]);
  expect(fields.map((about) => 'mirror' in about)).toEqual([false, false, true]);
});
