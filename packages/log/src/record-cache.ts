import { type ImageRecord, readImageRecord } from './image-record.js';

/** The record lies in the first sector. */
const HEAD_BYTES = 512;

/** Like `readImageRecord`, for the path of each mark: it decodes a record only when the image's head has changed. */
export function cachingRecordReader(): typeof readImageRecord {
  const last = new Uint8Array(HEAD_BYTES);
  let record: ImageRecord | null = null;
  return (image) => {
    let equalBytes = 0;
    while (equalBytes < HEAD_BYTES && last[equalBytes] === image[equalBytes]) equalBytes++;
    if (equalBytes === HEAD_BYTES) return record;
    last.set(image.subarray(0, HEAD_BYTES));
    record = readImageRecord(last);
    return record;
  };
}
