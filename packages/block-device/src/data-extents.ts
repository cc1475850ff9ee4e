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
