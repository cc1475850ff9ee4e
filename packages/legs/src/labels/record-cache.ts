import { type ImageRecord, readImageRecord } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';

/** Like `readImageRecord`, for the path of each mark: it decodes a record only when the image's head has changed. */
export function cachingRecordReader(): typeof readImageRecord {
  const last = new Uint8Array(BITMAP_OFFSET);
  let record: ImageRecord | null = null;
  return (image) => {
    const head = image.subarray(0, BITMAP_OFFSET);
    if (Buffer.compare(last, head) === 0) return record;
    last.set(head);
    record = readImageRecord(image);
    return record;
  };
}
