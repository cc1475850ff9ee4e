import { type ImageRecord, readImageRecord } from '@dmlog/log';
import type { ImageStore } from './opened-store.js';

/** Reads the start of the image into `bytes`. Null: it has no record, or cannot be read. */
export const readStoredRecord = (
  store: Pick<ImageStore, 'readImage'>,
  bytes: Uint8Array,
): Promise<ImageRecord | null> =>
  new Promise((resolve) => store.readImage(bytes, (error) => resolve(error ? null : readImageRecord(bytes))));
