import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { expect, it } from 'vitest';
import { firstContent } from '../src/labels/copy-content.js';

const LAYOUT = { dataOffsetSectors: 8192, lengthSectors: 4096, regionSectors: 1024 };

it.for([
  { marked: [0, 1, 2, 3], why: 'marks' },
  { marked: [2], why: 'one mark, and doubt' },
  { marked: [], why: 'doubt' },
])('a log that is all dirty by $why has all regions written, and the marked ones zeroed', ({ marked }) => {
  const legs = ['a', 'b'].map((name) => ({ name, identity: name.repeat(32) }));
  const content = firstContent(LAYOUT, legs, { state: 'empty', now: 1 }, (bytes) => new Uint8Array(bytes));
  const image = content.image.slice().fill(0, BITMAP_OFFSET);
  const apply = () =>
    content.apply(image, [0, image.byteLength], 1, (region) => marked.includes(region)).fresh;
  expect(apply()).toEqual(marked);
  expect(content.written.count).toBe(4);
  expect(apply()).toEqual([]);
});
