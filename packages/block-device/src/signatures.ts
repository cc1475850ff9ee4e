import { IMAGE_MAGIC, type ImageRecord, readHeader, readImageRecord, recordFault } from '@dmlog/log';
import { isCopyImage } from '@dmlog/log/internal';

/**
 * How far from the start of its device a file system, volume or partition table reaches, by its own header.
 * `at` is the position of the format's magic number.
 */
export type Extent = (head: DataView, at: number, sectorBytes: number) => number;

const u16 = (head: DataView, at: number): number => head.getUint16(at, true);
const u32 = (head: DataView, at: number): number => head.getUint32(at, true);
const u64 = (head: DataView, at: number): number => Number(head.getBigUint64(at, true));

const EXT_INCOMPAT_64BIT = 0x80;

export const EXTENTS = {
  ext: (head) => {
    const high = (u32(head, 1120) & EXT_INCOMPAT_64BIT) === 0 ? 0 : u32(head, 1360);
    return (high * 2 ** 32 + u32(head, 1028)) * 1024 * 2 ** u32(head, 1048);
  },
  xfs: (head) => Number(head.getBigUint64(8)) * head.getUint32(4),
  /** Of this device, not of the whole file system. */
  btrfs: (head) => u64(head, 65_745),
  f2fs: (head) => u64(head, 1060) * 2 ** u32(head, 1040),
  /** The copy of the boot sector lies behind the counted sectors. */
  ntfs: (head) => (u64(head, 40) + 1) * u16(head, 11),
  exfat: (head) => u64(head, 72) * 2 ** head.getUint8(108),
  fat: (head) => (u16(head, 19) || u32(head, 32)) * u16(head, 11),
  /** The magic number ends the first page. */
  swap: (head, at) => (u32(head, 1028) + 1) * (at + 10),
  physicalVolume: (head, at) => u64(head, at + 64),
  /** The header is sector 1, and names the sector of its copy, which is the last one. */
  gpt: (head, at) => (u64(head, at + 32) + 1) * at,
  dos: (head, _, sectorBytes) =>
    sectorBytes * Math.max(...[446, 462, 478, 494].map((at) => u32(head, at + 8) + u32(head, at + 12))),
} as const satisfies Record<string, Extent>;

/**
 * Recognizes common contents of a block device by magic numbers, with their ids and sizes. It works on bytes
 * that were read past the page cache, and knows a few formats that blkid does not. Finding nothing here does
 * not make a device empty: the caller has to run blkid then. Offsets and magic numbers come from the formats'
 * headers.
 */

/** The beginning and the end of a device: all that is examined. */
export interface DeviceEnds {
  readonly sizeBytes: number;
  /** Its logical sector size; default: 512. */
  readonly sectorBytes?: number;
  /** Its first {@link HEAD_BYTES}, or all of it. */
  readonly head: Uint8Array;
  /** Its last {@link TAIL_BYTES}, or all of it. */
  readonly tail: Uint8Array;
}

/** Up to the superblocks at 64 KiB, and swap's mark in a page of 64 KiB. */
export const HEAD_BYTES = 72 * 1024;
/** The oldest md superblock begins up to 128 KiB before the end. */
export const TAIL_BYTES = 128 * 1024;

/** Something that a device holds, such as a file system or a partition table. */
export interface Signature {
  /** With its article: `an ext file system`. */
  readonly what: string;
  /** The same on all copies of one thing: its uuid. Empty: it has none. */
  readonly id: string;
  /** How much of the device it takes, from the start. Absent: unknown. */
  readonly extentBytes?: number;
}

type Row = readonly [
  what: string,
  at: number,
  magic: string,
  id?: readonly [at: number, length: number],
  extent?: Extent,
];

const LVM = 'an LVM physical volume';
const SWAP = 'swap space';
const SWAP_ID = [1036, 16] as const;
const HIBERNATED = 'a hibernated system';
const MD = 'a member of an md array';
const MD_MAGIC = '\xfc\x4e\x2b\xa9';
const PAGES = [4096, 8192, 16_384, 32_768, 65_536];

/**
 * From the start of the device; the magic is latin1. Of md and btrfs the id is that of the member: members
 * share the uuid of the whole, and are no copies of each other.
 */
const FROM_START: readonly Row[] = [
  ['an ext file system', 1080, '\x53\xef', [1128, 16], EXTENTS.ext],
  ['an XFS file system', 0, 'XFSB', [32, 16], EXTENTS.xfs],
  ['a btrfs file system', 65_600, '_BHRfS_M', [65_803, 16], EXTENTS.btrfs],
  ['an f2fs file system', 1024, '\x10\x20\xf5\xf2', [1132, 16], EXTENTS.f2fs],
  ['a gfs2 file system', 65_536, '\x01\x16\x19\x70', [65_792, 16]],
  ...[1024, 2048, 4096, 8192].map((at): Row => ['an ocfs2 file system', at, 'OCFSV2']),
  ['a ZFS pool', 16_408, 'version\0'],
  ['a JFS file system', 32_768, 'JFS1'],
  ...['ReIsErFs', 'ReIsEr2Fs', 'ReIsEr3Fs'].map((magic): Row => ['a ReiserFS file system', 65_588, magic]),
  ['a NILFS file system', 1030, '\x34\x34', [1176, 16]],
  ['an NTFS file system', 3, 'NTFS    ', [72, 8], EXTENTS.ntfs],
  ['an exFAT file system', 3, 'EXFAT   ', [100, 4], EXTENTS.exfat],
  ['a FAT file system', 82, 'FAT32   ', [67, 4], EXTENTS.fat],
  ['a FAT file system', 54, 'FAT16   ', [39, 4], EXTENTS.fat],
  ['a FAT file system', 54, 'FAT12   ', [39, 4], EXTENTS.fat],
  ['an ISO 9660 file system', 32_769, 'CD001'],
  ['a UDF file system', 32_769, 'BEA01'],
  ['a squashfs file system', 0, 'hsqs'],
  ['an EROFS file system', 1024, '\xe2\xe1\xf5\xe0', [1072, 16]],
  ...[0, 512, 1024, 1536].map((at): Row => [LVM, at, 'LABELONE', [at + 32, 32], EXTENTS.physicalVolume]),
  ['an encrypted volume (LUKS)', 0, 'LUKS\xba\xbe', [168, 40]],
  ...[0, 4096].map((at): Row => [MD, at, MD_MAGIC, [at + 168, 16]]),
  ...PAGES.flatMap((page): Row[] => [
    [SWAP, page - 10, 'SWAPSPACE2', SWAP_ID, EXTENTS.swap],
    [SWAP, page - 10, 'SWAP-SPACE'],
    ...['S1SUSPEND', 'S2SUSPEND', 'ULSUSPEND', 'LINHIB0001'].map(
      (magic): Row => [HIBERNATED, page - 10, magic],
    ),
  ]),
  ['a bcache or bcachefs device', 4120, '\xc6\x85\x73\xf6', [4136, 16]],
  ['a Stratis device', 516, '!Stra0tis'],
  ['a Ceph OSD', 0, 'bluestore block device'],
  ...[12_288, 49_152].map((at): Row => ['the label of a dmlog mirror', at, 'DMLOGLEG', [at + 32, 16]]),
  ['a VDO volume', 0, 'dmvdo001'],
  ['the changes of a device-mapper snapshot', 0, 'SnAp'],
  ['a dm-integrity device', 0, 'integrt\0'],
  ['the hashes of a dm-verity device', 0, 'verity\0\0', [16, 16]],
  ['metadata of an LVM thin pool', 32, '\xba\x52\x9c\x01\0\0\0\0'],
  ['an Oracle ASM disk', 32, 'ORCLDISK'],
  ['a partition table (GPT)', 512, 'EFI PART', [568, 16], EXTENTS.gpt],
  ['a partition table (GPT)', 4096, 'EFI PART', [4152, 16], EXTENTS.gpt],
];

/** What a device holds, by its signatures. */
export interface Content {
  /**
   * A dirty log in the kernel's format, written by dmlog or by the kernel. Older signatures may remain behind
   * its header, and are ignored.
   */
  readonly isLog: boolean;
  /** That log is one of several copies. */
  readonly isCopy?: boolean;
  /** The log's record of its mirror. Absent: it has none. */
  readonly record?: ImageRecord;
  /** Why the log's record cannot be read. Absent: it can, or there is none. */
  readonly recordFault?: string;
  readonly signatures: readonly Signature[];
  /** Of the first and last bytes of the device. Absent: they are zeros, or a log. */
  readonly digest?: string;
}

export function contentOf({ sizeBytes, sectorBytes = 512, head, tail }: DeviceEnds): Content {
  if (head.length >= 1024 && readHeader(head).magic === IMAGE_MAGIC) {
    const fault = recordFault(head);
    const log = { isLog: true, signatures: [], ...(isCopyImage(head) ? { isCopy: true } : {}) };
    if (fault !== null) return { ...log, recordFault: fault };
    const record = readImageRecord(head);
    return { ...log, ...(record === null ? {} : { record }) };
  }
  const tailAt = sizeBytes - tail.length;
  const found = [
    ...FROM_START.flatMap((row) => signatureAt(head, 0, row)),
    ...endRows(sizeBytes).flatMap((row) => signatureAt(tail, tailAt, row)),
  ];
  if (found.length === 0) found.push(...dosPartitions(head, sectorBytes));
  return { isLog: false, signatures: found };
}

function endRows(sizeBytes: number): Row[] {
  const md0 = sizeBytes - (sizeBytes % 65_536) - 65_536;
  const md1 = sizeBytes - (sizeBytes % 4096) - 8192;
  const drbd = sizeBytes - 4096;
  return [
    [MD, md0, MD_MAGIC],
    [MD, md1, MD_MAGIC, [md1 + 168, 16]],
    ...['\x6b', '\x6c', '\x6d'].map(
      (version): Row => ['a DRBD device', drbd + 60, `\x83\x74\x02${version}`, [drbd + 40, 8]],
    ),
  ];
}

/** `bytes` are those from position `from` on. */
function signatureAt(bytes: Uint8Array, from: number, [what, at, magic, place, extent]: Row): Signature[] {
  if (latin1(bytes, at - from, magic.length) !== magic) return [];
  const id = place === undefined ? '' : latin1(bytes, place[0] - from, place[1]);
  // On a smaller device the header may be cut off.
  const size =
    extent === undefined || bytes.length < HEAD_BYTES ? {} : { extentBytes: extent(viewOf(bytes), at, 512) };
  return [{ what, id: /^\0*$/.test(id) ? '' : id, ...size }];
}

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

function latin1(bytes: Uint8Array, at: number, length: number): string {
  return at < 0 ? '' : Buffer.from(bytes.subarray(at, at + length)).toString('latin1');
}

/**
 * A boot sector ends with the same magic as a partition table. Only a partition table has plausible entries:
 * each flag is 0 or 128, and one entry has a type and a length.
 */
function dosPartitions(head: Uint8Array, sectorBytes: number): Signature[] {
  if (latin1(head, 510, 2) !== '\x55\xaa') return [];
  const entries = [446, 462, 478, 494].map((at) => head.subarray(at, at + 16));
  const isTable = entries.every(([flag]) => flag === 0 || flag === 0x80);
  const isUsed = entries.some((entry) => entry[4] !== 0 && entry.subarray(12).some((byte) => byte !== 0));
  if (!isTable || !isUsed) return [];
  return [
    {
      what: 'a partition table (DOS)',
      id: latin1(head, 440, 72),
      extentBytes: EXTENTS.dos(viewOf(head), 0, sectorBytes),
    },
  ];
}
