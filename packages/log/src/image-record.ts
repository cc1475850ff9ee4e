/**
 * The record says which mirror an image belongs to: the mirror's geometry and its legs, and which of them
 * lack data. It lies in bytes of sector 0 that the kernel's format leaves unused. The kernel's own log
 * preserves them (drivers/md/dm-log.c). All of it lies in one sector, so a power cut leaves the old record or
 * the new one.
 *
 * | offset | size | field         | type   | note                                                                          |
 * |     16 |    4 | magic         | u32    | 0x474C4D44, "DMLG"                                                            |
 * |     20 |    4 | crc           | u32    | CRC-32 of bytes 24…495                                                        |
 * |     24 |    2 | version       | u16    | 2                                                                             |
 * |     26 |    1 | flags         | u8     | 1: made by `nosync`, so legs may differ where nothing was written             |
 * |        |      |               |        | 2: {@link ImageRecord.tracksLegs}                                             |
 * |        |      |               |        | 4: {@link ImageRecord.hasSurvivors}                                           |
 * |     27 |    1 | legs          | u8     | how many are described, at most {@link RECORD_LEGS_MAX}                       |
 * |     28 |    4 | region size   | u32    | in sectors                                                                    |
 * |     32 |    8 | length        | u64    | of the target, in sectors                                                     |
 * |     40 |    8 | region count  | u64    | as in the header, unless a log without records has changed the length since   |
 * |     48 |    8 | boot          | bytes  | the boot in which the device numbers hold; zeros: unknown                     |
 * |     56 |    1 | in the table  | u8     | how many legs, from the first, are in the table; the others are missing       |
 * |     57 |    1 | filler        | u8     | not read; keeps the sector from resembling a partition table                  |
 * |     58 |    2 | new           | u16    | bit n: leg n is stale only until its resync has ended                         |
 * |     60 |    4 | stamp         | u32    | tells this log from earlier logs of the mirror (`SavedLegs`); 0: none           |
 * |     64 | 48·n | leg           |        | the table's in its order, then those that are missing                         |
 *
 * | in a leg | size | field       | type   | note                                                                          |
 * |        0 |   16 | identity    | bytes  | what identifies the device; zeros: nothing does                               |
 * |       16 |    4 | device      | u32    | major · 2^20 + minor; 0: unknown                                              |
 * |       20 |    4 | stale since | u32    | seconds since 1970; 0: the leg has all data that the log calls clean          |
 * |       24 |    4 | sequence    | u32    | tells apart disks that had this device number (sysfs `diskseq`); 0: unknown   |
 * |       28 |    6 | offset      | u48    | sectors of the device before the leg                                          |
 * |       34 |   14 | name        | bytes  | for people: `sdb`, `vg-leg1`; ASCII, as the kernel has it, cut, zeros behind  |
 *
 * How to read it: {@link readImageRecord} of the device's first 512 bytes; then `orderLegs` says which leg a
 * table must name first, or that none may be made. An image without a record, or with one of version 1, is
 * trusted as it is. See {@link recordFault} for a record that cannot be read.
 */
import { crc32 } from '@dmlog/bitmap';
import { IMAGE_MAGIC, readHeader, resemblesPartitionTable } from './image.js';

export const RECORD_OFFSET = 16;
/** MAX_NR_MIRRORS of drivers/md/dm-raid1.c. */
export const RECORD_LEGS_MAX = 9;
/** Length of a leg's identity. */
export const LEG_IDENTITY_BYTES = 16;

/** Length of a leg's name. */
export const LEG_NAME_BYTES = 14;
/** Length of a boot's identity. */
export const BOOT_BYTES = 8;

const MAGIC = 0x474c4d44;
const VERSION = 2;
const MADE_BY_NOSYNC = 1;
const TRACKS_LEGS = 2;
const HAS_SURVIVORS = 4;
const AT = {
  magic: 16,
  crc: 20,
  version: 24,
  flags: 26,
  legs: 27,
  regionSize: 28,
  length: 32,
  regionCount: 40,
  boot: 48,
  inTable: 56,
  filler: 57,
  isNew: 58,
  stamp: 60,
  leg: 64,
} as const;
const LEG_AT = { identity: 0, device: 16, staleSince: 20, sequence: 24, offset: 28, name: 34 } as const;
const LEG_BYTES = LEG_AT.name + LEG_NAME_BYTES;
const END = AT.leg + RECORD_LEGS_MAX * LEG_BYTES;
/** Where a record of version 1 ends. It has no stale legs, and is not read. */
const VERSION_1_END = 200;

/** {@link LEG_IDENTITY_BYTES} bytes in hexadecimal, or null: the device has no unique identity. */
export type LegIdentity = string | null;

/** What is needed to find a leg again. */
export interface FoundLeg {
  readonly identity: LegIdentity;
  /** `major:minor`; null: unknown. It holds for one boot, and only while {@link sequence} stays the same. */
  readonly deviceNumber: string | null;
  /** Counts the disks of a boot; null: unknown. */
  readonly sequence: number | null;
}

/** A leg as the record on the log device lists it. */
export interface RecordedLeg extends FoundLeg {
  /** Where the leg begins on the device. */
  readonly offsetSectors: number;
  /** The device's name for display, cut to `LEG_NAME_BYTES` bytes. Empty: unknown. */
  readonly name: string;
  /** Since when the leg lacks acknowledged writes, in seconds since 1970. Null: it lacks none. */
  readonly staleSince: number | null;
  /** The leg has not failed. It is stale because it is new, or because a resync has not ended. */
  readonly isNew: boolean;
}

/** A mirror's legs as a record lists them. */
export interface RecordedLegs {
  /** In the table's order, then the missing ones. */
  readonly devices: readonly RecordedLeg[];
  /** How many of these legs the table has. */
  readonly inTable: number;
  /** In which boot the device numbers hold: {@link BOOT_BYTES} bytes in hexadecimal; null: unknown. */
  readonly boot: string | null;
}

/** What a log device records about its mirror: geometry and legs. */
export interface ImageRecord extends RecordedLegs {
  readonly targetSectors: number;
  readonly regionSizeSectors: number;
  readonly regionCount: number;
  readonly madeByNosync: boolean;
  /**
   * Every leg that is not stale has all acknowledged writes, even in dirty regions. Absent: in dirty regions
   * only the first leg is known to have all data.
   */
  readonly tracksLegs?: boolean | undefined;
  /**
   * The legs that are not stale were flushed and checked after the last table ended. So they have all data, with
   * or without {@link tracksLegs}. A table removes this before it takes a write.
   */
  readonly hasSurvivors?: boolean | undefined;
  /** Tells this log from earlier logs of the mirror. Absent: the mirror has had no other. */
  readonly stamp?: number | undefined;
  /** What identifies each of {@link devices}. */
  readonly legs: readonly LegIdentity[];
}

function viewOf(image: Uint8Array): DataView {
  return new DataView(image.buffer, image.byteOffset, END);
}

/** `image`: its first 512 bytes at least. Null where there is no record that can be read. */
export function readImageRecord(image: Uint8Array): ImageRecord | null {
  if (image.byteLength < END) return null;
  const data = viewOf(image);
  if (data.getUint32(AT.magic, true) !== MAGIC || data.getUint16(AT.version, true) !== VERSION) return null;
  const count = data.getUint8(AT.legs);
  if (data.getUint32(AT.crc, true) !== crc32(image, AT.version, END) || count > RECORD_LEGS_MAX) return null;
  const devices = Array.from({ length: count }, (_, i) => legAt(image, i));
  const stamp = data.getUint32(AT.stamp, true);
  return {
    ...(stamp === 0 ? {} : { stamp }),
    targetSectors: Number(data.getBigUint64(AT.length, true)),
    regionSizeSectors: data.getUint32(AT.regionSize, true),
    regionCount: Number(data.getBigUint64(AT.regionCount, true)),
    madeByNosync: (data.getUint8(AT.flags) & MADE_BY_NOSYNC) !== 0,
    ...((data.getUint8(AT.flags) & TRACKS_LEGS) === 0 ? {} : { tracksLegs: true }),
    ...((data.getUint8(AT.flags) & HAS_SURVIVORS) === 0 ? {} : { hasSurvivors: true }),
    legs: devices.map(({ identity }) => identity),
    devices,
    inTable: Math.min(data.getUint8(AT.inTable), count),
    boot: hexAt(image, AT.boot, BOOT_BYTES),
  };
}

/**
 * Says why the image's record cannot be read, if the image has one. Any leg may be stale then, so no mirror may
 * begin until the operator has chosen a leg. Null: the record is whole, or there is none.
 */
export function recordFault(image: Uint8Array): string | null {
  if (image.byteLength < END || readHeader(image).magic !== IMAGE_MAGIC) return null;
  if (readImageRecord(image) !== null) return null;
  const data = viewOf(image);
  const version = data.getUint16(AT.version, true);
  const hasMagic = data.getUint32(AT.magic, true) === MAGIC;
  const isWhole =
    data.getUint32(AT.crc, true) === crc32(image, AT.version, version === 1 ? VERSION_1_END : END);
  // The kernel's log leaves whatever the device held. The checksum distinguishes such leftovers from a record
  // with a damaged magic.
  if (!hasMagic && !(isWhole && version === VERSION)) return null;
  if (isWhole && version === 1) return null;
  const what = version > VERSION ? `is damaged or of a newer dmlog (version ${version})` : 'is damaged';
  return `the record of legs on the log device ${what}, and only it tells which leg has all data`;
}

function legAt(image: Uint8Array, index: number): RecordedLeg {
  const data = viewOf(image);
  const from = AT.leg + index * LEG_BYTES;
  const device = data.getUint32(from + LEG_AT.device, true);
  const name = image.subarray(from + LEG_AT.name, from + LEG_BYTES);
  const end = name.indexOf(0);
  return {
    identity: hexAt(image, from + LEG_AT.identity, LEG_IDENTITY_BYTES),
    deviceNumber: device === 0 ? null : `${device >>> 20}:${device & 0xf_ffff}`,
    name: String.fromCharCode(...(end < 0 ? name : name.subarray(0, end))),
    sequence: data.getUint32(from + LEG_AT.sequence, true) || null,
    offsetSectors:
      data.getUint32(from + LEG_AT.offset, true) + data.getUint16(from + LEG_AT.offset + 4, true) * 2 ** 32,
    staleSince: data.getUint32(from + LEG_AT.staleSince, true) || null,
    isNew: ((data.getUint16(AT.isNew, true) >>> index) & 1) === 1,
  };
}

/** Null for zeros. */
function hexAt(image: Uint8Array, from: number, length: number): string | null {
  const bytes = image.subarray(from, from + length);
  if (bytes.every((byte) => byte === 0)) return null;
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

function writeHex(image: Uint8Array, at: number, length: number, text: string | null): void {
  for (let i = 0; text !== null && i < length; i++)
    image[at + i] = Number.parseInt(text.slice(2 * i, 2 * i + 2), 16);
}

/**
 * Writes the record into the image. True if that changed the record. Throws RangeError for more than
 * {@link RECORD_LEGS_MAX} legs.
 */
export function writeImageRecord(image: Uint8Array, record: Omit<ImageRecord, 'legs'>): boolean {
  const { devices } = record;
  if (devices.length > RECORD_LEGS_MAX) throw new RangeError(`${devices.length} legs`);
  const before = image.slice(RECORD_OFFSET, END);
  image.fill(0, RECORD_OFFSET, END);
  const data = viewOf(image);
  data.setUint32(AT.magic, MAGIC, true);
  data.setUint16(AT.version, VERSION, true);
  data.setUint8(
    AT.flags,
    (record.madeByNosync ? MADE_BY_NOSYNC : 0) |
      (record.tracksLegs ? TRACKS_LEGS : 0) |
      (record.hasSurvivors ? HAS_SURVIVORS : 0),
  );
  data.setUint8(AT.legs, devices.length);
  data.setUint32(AT.regionSize, record.regionSizeSectors, true);
  data.setBigUint64(AT.length, BigInt(record.targetSectors), true);
  data.setBigUint64(AT.regionCount, BigInt(record.regionCount), true);
  writeHex(image, AT.boot, BOOT_BYTES, record.boot);
  data.setUint8(AT.inTable, record.inTable);
  data.setUint32(AT.stamp, record.stamp ?? 0, true);
  data.setUint16(
    AT.isNew,
    devices.reduce((bits, { isNew }, i) => bits | (isNew ? 1 << i : 0), 0),
    true,
  );
  for (const [i, leg] of devices.entries()) writeLeg(image, AT.leg + i * LEG_BYTES, leg);
  for (let filler = 0; filler <= 0xff; filler++) {
    data.setUint8(AT.filler, filler);
    data.setUint32(AT.crc, crc32(image, AT.version, END), true);
    if (!resemblesPartitionTable(image, record.regionCount)) break;
  }
  return before.some((byte, i) => byte !== image[RECORD_OFFSET + i]);
}

function writeLeg(image: Uint8Array, from: number, leg: RecordedLeg): void {
  const data = viewOf(image);
  writeHex(image, from + LEG_AT.identity, LEG_IDENTITY_BYTES, leg.identity);
  const [major = 0, minor = 0] = (leg.deviceNumber ?? '0:0').split(':').map(Number);
  data.setUint32(from + LEG_AT.device, ((major << 20) | minor) >>> 0, true);
  data.setUint32(from + LEG_AT.staleSince, leg.staleSince ?? 0, true);
  data.setUint32(from + LEG_AT.sequence, leg.sequence ?? 0, true);
  data.setUint32(from + LEG_AT.offset, leg.offsetSectors >>> 0, true);
  data.setUint16(from + LEG_AT.offset + 4, Math.floor(leg.offsetSectors / 2 ** 32), true);
  for (let i = 0; i < Math.min(leg.name.length, LEG_NAME_BYTES); i++)
    image[from + LEG_AT.name + i] = leg.name.charCodeAt(i);
}
