import { expect, it } from 'vitest';
import { legsOfRecord, recordedOf } from '../src/failover/record.js';
import { MirrorLegsSchema, withSentLegs } from '../src/failover/shared-legs.js';

const SENT = { identity: 'a'.repeat(32), name: 'sdb', offsetSectors: 8, staleSince: null, isNew: false };

it('sends a leg in the released form, without the device number of this node', () => {
  const record = { devices: [{ ...SENT, deviceNumber: '8:16', sequence: 7 }], inTable: 1, boot: null };
  const text = JSON.stringify(legsOfRecord(record), withSentLegs);
  expect(text).toBe(JSON.stringify({ used: [SENT], missing: [] }));
  const received = recordedOf(MirrorLegsSchema.parse(JSON.parse(text)), new Map([[SENT.identity, '8:32']]));
  expect(received.devices).toEqual([{ ...SENT, deviceNumber: '8:32', sequence: null }]);
});
