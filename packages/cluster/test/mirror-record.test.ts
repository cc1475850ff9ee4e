import { RegionBitmap } from '@dmlog/bitmap';
import { imageBytes, readImageRecord } from '@dmlog/log';
import { expect, it } from 'vitest';
import { parametersOf } from '../src/image/image-writer.js';
import { ImageOutage, MirrorRecord } from '../src/image/mirror-record.js';

const BLOCK_BYTES = 512;
const [A, B, C] = ['a', 'b', 'c'].map((digit) => digit.repeat(32)) as [string, string, string];

/** A member's record of the image. With `legs` it founds the log. */
function writerOf(image: Uint8Array, regionCount: number, legs?: string[]): MirrorRecord {
  const parameters = parametersOf({ regionCount, syncMode: 'default', blockBytes: BLOCK_BYTES });
  const record = new MirrorRecord(parameters, new ImageOutage());
  if (legs !== undefined) record.judge(image, { legs, doubt: null }, new RegionBitmap(regionCount));
  record.adopt(image, BLOCK_BYTES, new RegionBitmap(regionCount));
  return record;
}

it('the next writer records a length that the founder has not written', () => {
  const image = new Uint8Array(imageBytes(16, BLOCK_BYTES));
  writerOf(image, 8, [A, B]);
  writerOf(image, 16);
  expect(readImageRecord(image)).toMatchObject({ regionCount: 16, legs: [A, B] });
});

it('a founder that becomes the writer again keeps the legs that another writer has recorded', () => {
  const image = new Uint8Array(imageBytes(8, BLOCK_BYTES));
  const founder = writerOf(image, 8, [A, B]);
  founder.leave();
  writerOf(image, 8, [B, C]);
  founder.adopt(image, BLOCK_BYTES, new RegionBitmap(8));
  expect(readImageRecord(image)?.legs).toEqual([B, C]);
});
