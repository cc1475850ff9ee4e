import { RegionBitmap } from '@dmlog/bitmap';
import { expect, it } from 'vitest';
import { type RecordedLeg, writeImageRecord } from '../src/image-record.js';
import { keepTrustedRegions, legsOfTable } from '../src/image-subject.js';
import type { LogParameters } from '../src/parameters.js';

const leg = (name: string, staleSince: number | null = null): RecordedLeg => ({
  identity: name.repeat(32),
  deviceNumber: null,
  sequence: null,
  offsetSectors: 0,
  name,
  staleSince,
  isNew: false,
});

it.each([
  ['ab', 'default', 'abc'],
  ['ad', 'default', 'ad'],
  ['ab', 'sync', 'ab'],
] as const)('an image of a, b and missing c is not trusted: %s (%s) records %s', (table, mode, recorded) => {
  const before = { devices: [leg('a'), leg('b'), leg('c', 1)], inTable: 2, boot: null };
  const devices = [...table].map((name) => leg(name));
  const subject = { legs: devices.map(({ identity }) => identity), devices, doubt: null };
  const after = legsOfTable(before, subject, mode, { isOld: false, isBelieved: false, isWhole: false });
  expect(after.devices.map(({ name }) => name).join('')).toBe(recorded);
});

it('forgets the legs that left first, so that the record has room for a new one', () => {
  const before = {
    devices: [leg('a'), ...[...'bcdefghi'].map((name) => leg(name, 1))],
    inTable: 1,
    boot: null,
  };
  const devices = [leg('a'), leg('z')];
  const subject = { legs: devices.map(({ identity }) => identity), devices, doubt: null };
  const after = legsOfTable(before, subject, 'default', { isOld: true, isBelieved: true, isWhole: false });
  expect(after.devices.map(({ name }) => name).join('')).toBe('azbcdefgh');
});

it.each([
  [false, [null, 7]],
  [true, [null, null]],
])('an image without a record shows a second leg complete only if it is all clean (%s)', (isWhole, stale) => {
  const devices = [leg('a'), leg('b')];
  const subject = { legs: devices.map(({ identity }) => identity), devices, doubt: null, now: 7 };
  const after = legsOfTable(null, subject, 'default', { isOld: true, isBelieved: true, isWhole });
  expect(after.devices.map(({ staleSince }) => staleSince)).toEqual(stale);
});

it('never calls a leg complete whose identity is a guess', () => {
  const devices = ['a', 'b', 'c'].map((identity, i) => ({
    ...{ identity, deviceNumber: `8:${i}`, sequence: null, offsetSectors: 0, name: '' },
    ...{ staleSince: null, isNew: false },
  }));
  const subject = { legs: ['a', 'b', 'c'], devices, doubt: null, unproven: ['8:2'], now: 7 };
  const trust = { isOld: true, isBelieved: true, isWhole: true };
  const after = legsOfTable({ devices, inTable: 3, boot: null }, subject, 'default', trust);
  expect(after.devices.map(({ staleSince }) => staleSince)).toEqual([null, null, 7]);
});

it.each([
  ['ab', true, 'ab'],
  ['a', true, 'ac'],
  ['ab', false, 'abc'],
])(
  '%s and missing c without an identity (labelled: %s) are recorded as %s',
  (table, isLabelled, recorded) => {
    const devices = [...table].map((name) => leg(name));
    const before = {
      devices: [...devices, { ...leg('c', 1), identity: null }],
      inTable: devices.length,
      boot: null,
    };
    const subject = { legs: devices.map(({ identity }) => identity), devices, doubt: null, isLabelled };
    const after = legsOfTable(before, subject, 'default', { isOld: true, isBelieved: true, isWhole: false });
    expect(after.devices.map(({ name }) => name).join('')).toBe(recorded);
  },
);

it.each([
  ['8:1', 8],
  ['8:2', 0],
])('a guessed leg on %s, recorded on 8:1, leaves %i regions clean', (deviceNumber, count) => {
  const geometry = { targetSectors: 64, regionSizeSectors: 8, regionCount: 8 };
  const legsOn = (second: string) => [
    { ...leg('a'), deviceNumber: '8:0' },
    { ...leg('b'), deviceNumber: second },
  ];
  const [image, boot] = [new Uint8Array(4096), 'c'.repeat(16)];
  writeImageRecord(image, { ...geometry, madeByNosync: true, devices: legsOn('8:1'), inTable: 2, boot });
  const devices = legsOn(deviceNumber);
  const legs = devices.map(({ identity }) => identity);
  const clean = new RegionBitmap(8);
  clean.fill(true);
  const subject = { legs, devices, boot, doubt: null, unproven: [deviceNumber] };
  keepTrustedRegions(image, geometry as LogParameters, subject, clean);
  expect(clean.count).toBe(count);
});
