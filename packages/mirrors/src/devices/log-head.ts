import { alignedBuffer, LogDevice } from '@dmlog/block-device';
import {
  type ImageRecord,
  imageBytes,
  readHeader,
  readImageRecord,
  writeHeader,
  writeImageRecord,
} from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';

/** A page: direct I/O accepts it on every disk. */
const HEAD_BYTES = 4096;

/** Has the log on a device that no mirror uses say this of its mirror. On stable media when it resolves. */
export async function writeRecord(device: string, record: ImageRecord): Promise<void> {
  const log = await LogDevice.open(device, { writable: true });
  try {
    const head = alignedBuffer(HEAD_BYTES);
    await log.read(head, 0, HEAD_BYTES, 0);
    if (readImageRecord(head) === null) throw new Error(`${device} has another log by now`);
    writeImageRecord(head, record);
    await log.write(head, 0, HEAD_BYTES, 0);
  } finally {
    await log.close();
  }
}

/**
 * As {@link writeRecord}, and all regions become dirty. The first write changes only sector 0: it has the new
 * record, and a header that vouches for no region. So a power cut never leaves one without the other.
 */
export async function distrustLog(device: string, record: ImageRecord): Promise<void> {
  const log = await LogDevice.open(device, { writable: true });
  try {
    const block = log.logicalBlockBytes;
    const bytes = imageBytes(record.regionCount, block);
    const image = alignedBuffer(bytes);
    await log.read(image, 0, Math.max(block, BITMAP_OFFSET), 0);
    if (readImageRecord(image) === null) throw new Error(`${device} has another log by now`);
    // Regions beyond the header's count are dirty, whatever their bits are.
    const regionCount = Math.min(readHeader(image).regionCount, record.regionCount);
    writeImageRecord(image, record);
    writeHeader(image, 0);
    await log.write(image, 0, block, 0);
    image.fill(0, BITMAP_OFFSET);
    await log.write(image, 0, bytes, 0);
    writeHeader(image, regionCount);
    await log.write(image, 0, block, 0);
  } finally {
    await log.close();
  }
}
