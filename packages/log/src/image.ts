/**
 * The on-disk image of a dirty log: the kernel's `disk` format, version 2, byte for byte
 * (drivers/md/dm-log.c).
 *
 * | offset | size | field      | type   | note                                                        |
 * |      0 |    4 | magic      | u32    | 0x4D695272, "MiRr"                                           |
 * |      4 |    4 | version    | u32    | 2; version 1 differed on big-endian machines only             |
 * |      8 |    8 | nr_regions | u64    |                                                             |
 * |     16 | 1008 |            |        | not the kernel's, which keeps it as found: image-record.ts   |
 * |   1024 |    … | bitmap     | bit[]  | bit r is byte r >> 3, bit r & 7; 1 = clean; padded to 64 bits |
 *
 * Little endian, as on every machine that Node runs this on. The size is rounded up to the device's logical
 * block.
 */

import { type BlockSet, bitmapBytes, type RegionBitmap } from '@dmlog/bitmap';
import { SECTOR_BYTES } from '@dmlog/protocol';
import { REGION_COUNT_MAX, type SyncMode } from './parameters.js';

export const IMAGE_MAGIC = 0x4d695272;
export const IMAGE_VERSION = 2;
/** LOG_OFFSET sectors: where the bitmap begins. */
export const BITMAP_OFFSET = 1024;
/** Sector 0 holds the header. */
export const HEADER_BYTES = 16;

/** What an image's header says. */
export interface ImageHeader {
  readonly magic: number;
  readonly version: number;
  /** Regions the bitmap was written for; may exceed 2^53 in a damaged header, and is then Infinity. */
  readonly regionCount: number;
}

/** An image that this package refuses to use or overwrite. */
export class ImageError extends Error {
  override readonly name = 'ImageError';
  readonly code = 'ERR_IMAGE';
}

/** Bytes of the image of `regionCount` regions on a device with this logical block size. */
export function imageBytes(regionCount: number, logicalBlockBytes: number): number {
  const bytes = BITMAP_OFFSET + bitmapBytes(regionCount);
  return Math.ceil(bytes / logicalBlockBytes) * logicalBlockBytes;
}

function view(image: Uint8Array): DataView {
  if (image.byteLength < HEADER_BYTES) {
    throw new ImageError(`a log image has at least ${HEADER_BYTES} bytes, this one has ${image.byteLength}`);
  }
  return new DataView(image.buffer, image.byteOffset, image.byteLength);
}

/** Reads the header. Throws {@link ImageError} where there are too few bytes for one; judges nothing else. */
export function readHeader(image: Uint8Array): ImageHeader {
  const data = view(image);
  const high = data.getUint32(12, true);
  return {
    magic: data.getUint32(0, true),
    version: data.getUint32(4, true),
    regionCount: high < 2 ** 21 ? high * 2 ** 32 + data.getUint32(8, true) : Number.POSITIVE_INFINITY,
  };
}

/** Writes the 16 bytes of the header, and nothing else of sector 0, as `header_to_disk` does. */
export function writeHeader(image: Uint8Array, regionCount: number): void {
  const data = view(image);
  data.setUint32(0, IMAGE_MAGIC, true);
  data.setUint32(4, IMAGE_VERSION, true);
  data.setUint32(8, regionCount >>> 0, true);
  data.setUint32(12, Math.floor(regionCount / 2 ** 32), true);
}

/**
 * Forces a log that adopts this image to write its header before it answers a FLUSH. Version 1 means the same
 * as 2.
 */
export function outdateHeader(image: Uint8Array): void {
  view(image).setUint32(4, 1, true);
}

/**
 * The version of an image that is one of several copies, and may be outdated. Only its label shows whether it
 * is.
 */
const COPY_VERSION = 1000;

export function isCopyImage(image: Uint8Array): boolean {
  const { magic, version } = readHeader(image);
  return magic === IMAGE_MAGIC && version === COPY_VERSION;
}

/** Makes the kernel's log and older daemons refuse the image. */
export function toCopyImage(image: Uint8Array): void {
  view(image).setUint32(0, IMAGE_MAGIC, true);
  view(image).setUint32(4, COPY_VERSION, true);
}

/** Undoes {@link toCopyImage}. Any other image stays as it is. */
export function toPlainImage(image: Uint8Array): void {
  if (isCopyImage(image)) view(image).setUint32(4, IMAGE_VERSION, true);
}

const POWERTEC_SUM_START = 0x2a;

/**
 * Whether a kernel could take sector 0 for a PowerTec partition table, once it has the header for `regionCount`.
 * That format has no magic, only an 8-bit sum in its last byte (block/partitions/acorn.c).
 */
export function resemblesPartitionTable(image: Uint8Array, regionCount: number): boolean {
  const sector = new Uint8Array(SECTOR_BYTES);
  sector.set(image.subarray(0, SECTOR_BYTES));
  writeHeader(sector, regionCount);
  return [IMAGE_VERSION, COPY_VERSION].some((version) => {
    view(sector).setUint32(4, version, true);
    const sum = sector.subarray(0, -1).reduce((total, byte) => total + byte, POWERTEC_SUM_START);
    return (sum & 0xff) === sector.at(-1);
  });
}

/** How the image that was read is to be taken. */
export type ImageVerdict =
  /** A log of ours or of the kernel. */
  | { readonly kind: 'known'; readonly regionCount: number }
  /** No log is here yet: all regions are new. */
  | { readonly kind: 'blank' }
  /** A log that must not be overwritten. */
  | { readonly kind: 'refused'; readonly reason: string };

/**
 * Judges a header as `read_header` does. Without the magic the log is new. Version 1 is read as 2: they
 * differ on big-endian machines only. Any other version is refused. An impossible region count means a
 * damaged header, and no region is trusted. (The kernel takes the count's low 32 bits, which are 0 for larger
 * powers of two.)
 */
export function judgeHeader(header: ImageHeader): ImageVerdict {
  if (header.magic !== IMAGE_MAGIC) return { kind: 'blank' };
  if (header.version === COPY_VERSION) {
    return {
      kind: 'refused',
      reason:
        'it has one of several copies of a log, which may be outdated: declare them as logs, and use dmlogctl up',
    };
  }
  if (header.version !== 1 && header.version !== IMAGE_VERSION) {
    return {
      kind: 'refused',
      reason: `log image has format version ${header.version}, this daemon knows version ${IMAGE_VERSION}: it is left as it is (pass sync or nosync to overwrite it)`,
    };
  }
  return { kind: 'known', regionCount: header.regionCount > REGION_COUNT_MAX ? 0 : header.regionCount };
}

/**
 * Fills `clean` from the image, as `disk_resume` does. Regions that the image does not know are new: clean
 * under `nosync`, else dirty. Bits past the end are cleared. Returns null, or why the image must be left
 * alone. `clean` is untouched in that case.
 */
export function adoptBits(
  image: Uint8Array,
  regionCount: number,
  mode: SyncMode,
  clean: RegionBitmap,
): string | null {
  const verdict = mode === 'default' ? judgeHeader(readHeader(image)) : ({ kind: 'blank' } as const);
  if (verdict.kind === 'refused') return verdict.reason;
  const known = verdict.kind === 'known' ? Math.min(verdict.regionCount, regionCount) : 0;
  clean.load(image.subarray(BITMAP_OFFSET, BITMAP_OFFSET + bitmapBytes(regionCount)));
  if (mode === 'nosync') clean.setRange(known, regionCount);
  else clean.clearRange(known, regionCount);
  return null;
}

/** Writes the header that the image has to have; true if it had another. */
export function adoptHeader(image: Uint8Array, regionCount: number): boolean {
  const before = image.slice(0, HEADER_BYTES);
  writeHeader(image, regionCount);
  return before.some((byte, i) => byte !== image[i]);
}

/**
 * Adds to `blocks` each block in which the image's bitmap differs from `wanted`. That covers grown and shrunk
 * ends, and new logs.
 */
export function collectDifferences(
  image: Uint8Array,
  wanted: Uint8Array,
  blockBytes: number,
  blocks: BlockSet,
): void {
  const end = BITMAP_OFFSET + wanted.byteLength;
  for (let block = Math.floor(BITMAP_OFFSET / blockBytes); block * blockBytes < end; block++) {
    const from = Math.max(BITMAP_OFFSET, block * blockBytes);
    const to = Math.min(end, (block + 1) * blockBytes);
    if (differs(image, wanted, from, to)) blocks.add(block);
  }
}

/** Whether `image[from, to)` differs from `wanted`, which begins at {@link BITMAP_OFFSET}. */
function differs(image: Uint8Array, wanted: Uint8Array, from: number, to: number): boolean {
  for (let i = from; i < to; i++) if (image[i] !== wanted[i - BITMAP_OFFSET]) return true;
  return false;
}

/** The block that holds a region's bit. */
export function blockOfRegion(region: number, blockBytes: number): number {
  return Math.floor((BITMAP_OFFSET + (region >>> 3)) / blockBytes);
}

/** Whether the image calls the region clean. */
export function isCleanIn(image: Uint8Array, region: number): boolean {
  return ((image[BITMAP_OFFSET + (region >>> 3)] as number) & (1 << (region & 7))) !== 0;
}

/**
 * Copies one block's part of `bits` into the image. The rest of the block stays as it was read from the
 * device.
 */
export function stageBlock(image: Uint8Array, bits: Uint8Array, blockBytes: number, block: number): void {
  const from = Math.max(BITMAP_OFFSET, block * blockBytes);
  const to = Math.min((block + 1) * blockBytes, BITMAP_OFFSET + bits.byteLength);
  image.set(bits.subarray(from - BITMAP_OFFSET, to - BITMAP_OFFSET), from);
}

export function hasDirtyRegion(
  image: Uint8Array,
  { regionCount }: { readonly regionCount: number },
): boolean {
  const wholeBytes = regionCount >>> 3;
  for (let region = 8 * wholeBytes; region < regionCount; region++)
    if (!isCleanIn(image, region)) return true;
  return image.subarray(BITMAP_OFFSET, BITMAP_OFFSET + wholeBytes).some((byte) => byte !== 0xff);
}
