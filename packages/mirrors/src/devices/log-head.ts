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

/** Opens a log, whose image is read and written from its start. */
export type OpenLog = (device: string) => Promise<{
  readonly logicalBlockBytes: number;
  readHead(image: Uint8Array, length: number): Promise<unknown>;
  writeHead(image: Uint8Array, length: number): Promise<unknown>;
  close(): Promise<void>;
}>;

const onDevice: OpenLog = async (device) => {
  const log = await LogDevice.open(device, { writable: true });
  return {
    logicalBlockBytes: log.logicalBlockBytes,
    readHead: (image, length) => log.read(image, 0, length, 0),
    writeHead: (image, length) => log.write(image, 0, length, 0),
    close: () => log.close(),
  };
};

/** Writes the record into the log on a device that no mirror uses. On stable media when it resolves. */
export async function writeRecord(device: string, record: ImageRecord, open = onDevice): Promise<void> {
  const log = await open(device);
  try {
    const head = alignedBuffer(HEAD_BYTES);
    await log.readHead(head, HEAD_BYTES);
    if (readImageRecord(head) === null) throw new Error(`${device} now holds a different log`);
    writeImageRecord(head, record);
    await log.writeHead(head, HEAD_BYTES);
  } finally {
    await log.close();
  }
}

/**
 * As {@link writeRecord}, and all regions become dirty. The first write changes only sector 0: it has the new
 * record, and a header that vouches for no region. So a power cut never leaves one without the other.
 */
export async function distrustLog(device: string, record: ImageRecord, open = onDevice): Promise<void> {
  const log = await open(device);
  try {
    const block = log.logicalBlockBytes;
    const bytes = imageBytes(record.regionCount, block);
    const image = alignedBuffer(bytes);
    await log.readHead(image, Math.max(block, BITMAP_OFFSET));
    if (readImageRecord(image) === null) throw new Error(`${device} now holds a different log`);
    // Regions beyond the header's count are dirty, whatever their bits are.
    const regionCount = Math.min(readHeader(image).regionCount, record.regionCount);
    writeImageRecord(image, record);
    writeHeader(image, 0);
    await log.writeHead(image, block);
    image.fill(0, BITMAP_OFFSET);
    await log.writeHead(image, bytes);
    writeHeader(image, regionCount);
    await log.writeHead(image, block);
  } finally {
    await log.close();
  }
}

/** Erases the log's header, so that the device holds no log. */
export async function blankLog(device: string): Promise<void> {
  const log = await onDevice(device);
  await log.writeHead(alignedBuffer(HEAD_BYTES), HEAD_BYTES).finally(() => log.close());
}
