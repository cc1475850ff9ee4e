import { RegionBitmap } from '@dmlog/bitmap';
import { imageBytes, type RecordedLeg, writeHeader } from '@dmlog/log';
import { BITMAP_OFFSET, changeLegs } from '@dmlog/log/internal';
import { expect, it } from 'vitest';
import { parametersOf } from '../src/image/image-writer.js';
import { MirrorRecord } from '../src/image/mirror-record.js';

const REGIONS = 8;
const PARAMETERS = parametersOf({ regionCount: REGIONS, syncMode: 'default', blockBytes: 512 });

const legOf = (name: string, staleSince: number | null): RecordedLeg => ({
  identity: name.repeat(32),
  name,
  staleSince,
  deviceNumber: null,
  sequence: null,
  offsetSectors: 0,
  isNew: false,
});

it.each([
  [false, REGIONS],
  [true, 0],
])('a clean image, outdated %s, vouches for %i regions', (isOutdated, count) => {
  const image = new Uint8Array(imageBytes(REGIONS, 512));
  writeHeader(image, REGIONS);
  changeLegs(image, PARAMETERS, { devices: [legOf('a', null), legOf('b', 1)], inTable: 1, boot: null });
  image[BITMAP_OFFSET] = 0xff;
  const clean = new RegionBitmap(REGIONS);
  clean.fill(true);
  const record = new MirrorRecord(PARAMETERS, { policy: 'fail', isOutdated });
  record.adopt(image, 512, clean);
  expect(record.untouched?.count, 'on a missing leg, for the next writer').toBe(count);
  record.judge(image, null, clean);
  expect(clean.count, 'for a founder').toBe(count);
});
