import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { describe, expect, it } from 'vitest';
import { type CopyContent, firstContent } from '../src/labels/copy-content.js';
import { COPY_BLOCK_BYTES, IMAGE_AT, layoutFor, regionCountOf, writtenAtOf } from '../src/labels/layout.js';

const LAYOUT = layoutFor(64 * 2 ** 30);
const LEGS = ['a', 'b'].map((name) => ({ name, identity: name.repeat(32) }));
const empty = (): CopyContent =>
  firstContent(LAYOUT, LEGS, { state: 'empty', now: 1 }, (bytes) => new Uint8Array(bytes));

describe.for([0, 24_576, 57_343, regionCountOf(LAYOUT) - 1])(
  'a mark of region %d that a power cut has torn',
  (region) => {
    const at = BITMAP_OFFSET + (region >>> 3);
    const block = at - (at % COPY_BLOCK_BYTES);
    const marked = (): CopyContent => {
      const content = empty();
      (content.image[at] as number) ^= 1 << (region & 7);
      return content;
    };

    it('counts as written if all images have it', () => {
      const content = marked();
      expect(content.merge([marked()])).toEqual([]);
      const cleaned = new Uint8Array(content.image.byteLength).fill(0xff);
      expect(content.takeDue(cleaned, [0, cleaned.byteLength], 1)).toMatchObject([
        { position: writtenAtOf(LAYOUT) + block },
      ]);
      expect([content.written.count, content.written.get(region)]).toEqual([1, true]);
    });

    it('is taken back if one image lacks it', () => {
      const content = marked();
      expect(content.merge([empty()])).toMatchObject([{ position: IMAGE_AT + block }]);
      expect(content.merge([empty()])).toEqual([]);
    });
  },
);
