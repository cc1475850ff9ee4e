import { imageBytes } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { SECTOR_BYTES } from '@dmlog/protocol';
import { REGION_SECTORS_MAX, REGION_SECTORS_MIN } from '../resync-state.js';

/**
 * Where things are on a labelled leg.
 *
 * | from            | holds                                                              |
 * | 0               | a protective partition table, and the two slots of the label       |
 * | 1 MiB           | a copy of the log: the image of a disk log, with its record of legs |
 * | half way to the data | a bit for each region that was ever dirty, at the image's offsets |
 * | the data offset | the mirror                                                         |
 * | behind that     | 1 MiB at least that stays empty                                    |
 */
export interface Layout {
  readonly dataOffsetSectors: number;
  readonly lengthSectors: number;
  readonly regionSectors: number;
}

const MIB = 1 << 20;
/** The unit of all writes to a copy: every disk takes it. */
export const COPY_BLOCK_BYTES = 4096;
export const IMAGE_AT = MIB;
/** Some formats have their signature at the end of a device. The mirror's end must not be the disk's. */
export const TAIL_BYTES = MIB;
const DATA_ALIGNMENT_BYTES = 4 * MIB;
/** The bitmaps have room for so many times the regions. */
const ROOM = 4;
const REGION_SECTORS_DEFAULT = 1024;
/** Regions get larger where there would be more: each start, reload and upgrade goes through all bitmaps. */
const REGIONS_WANTED_MAX = 2 ** 22;
const REGIONS_MAX = 2 ** 30;

export const regionCountOf = ({ lengthSectors, regionSectors }: Omit<Layout, 'dataOffsetSectors'>): number =>
  Math.ceil(lengthSectors / regionSectors);

/** Of the image, and of the bitmap of written regions. */
export const copyBytesOf = (layout: Layout): number => imageBytes(regionCountOf(layout), COPY_BLOCK_BYTES);

export const writtenAtOf = ({ dataOffsetSectors }: Layout): number =>
  (IMAGE_AT + dataOffsetSectors * SECTOR_BYTES) / 2;

/** The least size of a disk that is to be a leg. */
export const legBytesOf = ({ dataOffsetSectors, lengthSectors }: Layout): number =>
  (dataOffsetSectors + lengthSectors) * SECTOR_BYTES + TAIL_BYTES;

export function isLayout(layout: Layout): boolean {
  const { dataOffsetSectors, lengthSectors, regionSectors } = layout;
  return (
    Number.isSafeInteger(legBytesOf(layout)) &&
    Number.isInteger(Math.log2(regionSectors)) &&
    regionSectors >= REGION_SECTORS_MIN &&
    regionSectors <= Math.min(REGION_SECTORS_MAX, lengthSectors) &&
    regionCountOf(layout) <= REGIONS_MAX &&
    (lengthSectors * SECTOR_BYTES) % COPY_BLOCK_BYTES === 0 &&
    (dataOffsetSectors * SECTOR_BYTES) % MIB === 0 &&
    IMAGE_AT + copyBytesOf(layout) <= writtenAtOf(layout)
  );
}

/**
 * The layout of the largest mirror that disks of this size can hold. It fails {@link isLayout} if they are
 * tiny.
 */
export function layoutFor(diskBytes: number): Layout {
  const sectors = Math.floor(diskBytes / SECTOR_BYTES);
  let regionSectors = REGION_SECTORS_DEFAULT;
  while (regionSectors < REGION_SECTORS_MAX && sectors / regionSectors > REGIONS_WANTED_MAX)
    regionSectors *= 2;
  const area = imageBytes(ROOM * regionCountOf({ lengthSectors: sectors, regionSectors }), COPY_BLOCK_BYTES);
  const offset = Math.ceil((IMAGE_AT + 2 * area) / DATA_ALIGNMENT_BYTES) * DATA_ALIGNMENT_BYTES;
  const length = Math.max(0, Math.floor((diskBytes - offset - TAIL_BYTES) / MIB) * MIB);
  return { dataOffsetSectors: offset / SECTOR_BYTES, lengthSectors: length / SECTOR_BYTES, regionSectors };
}

/** The greatest length, in whole MiB, that a mirror of this layout can get on a disk of this size. */
export function sectorsMaxOf(layout: Layout, diskBytes: number): number {
  const regions = Math.min(REGIONS_MAX, (writtenAtOf(layout) - IMAGE_AT - BITMAP_OFFSET) * 8);
  const room = diskBytes - legBytesOf({ ...layout, lengthSectors: 0 });
  const bytes = Math.min(room, regions * layout.regionSectors * SECTOR_BYTES);
  return (Math.floor(bytes / MIB) * MIB) / SECTOR_BYTES;
}

/**
 * Fills sector 0 with a table of one partition of type 0xEE, as a GPT has in front. blkid, LVM, mkfs and
 * installers take the disk for used, and the kernel makes no partition of it (block/partitions/msdos.c).
 */
export function encodeProtection(sector: Uint8Array, diskBlocks: number): void {
  const entry = new DataView(sector.buffer, sector.byteOffset + 446, 16);
  entry.setUint32(0, 0x0002_0000, true);
  entry.setUint32(4, 0xffff_ffee, true);
  entry.setUint32(8, 1, true);
  entry.setUint32(12, Math.min(diskBlocks - 1, 0xffff_ffff), true);
  sector.set([0x55, 0xaa], 510);
}
