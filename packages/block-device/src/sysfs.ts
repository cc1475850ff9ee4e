/**
 * Reads the attributes of block devices from sysfs. Sources: Documentation/ABI/stable/sysfs-block,
 * block/holder.c (`holders` and `slaves`), drivers/base/core.c (`uevent`).
 */

import { realpath } from 'node:fs/promises';
import { basename } from 'node:path';
import { SECTOR_BYTES, systemCode } from '@dmlog/base';
import { isInnerUuid, mirrorNameOf } from '@dmlog/device-mapper/internal';
import { listDirectory, tryAttribute } from './attributes.js';
import { DeviceError } from './errors.js';

/** Where the kernel's trees are mounted. Tests give a tree of their own. */
export interface SystemRoots {
  readonly sysfsRoot: string;
  readonly devRoot: string;
}

export const SYSTEM_ROOTS: SystemRoots = { sysfsRoot: '/sys', devRoot: '/dev' };

/** `major:minor`, both decimal, as the kernel writes it in tables and in sysfs. */
const DEVICE_NUMBER = /^[0-9]{1,4}:[0-9]{1,7}$/;

export function isDeviceNumber(text: string): boolean {
  return DEVICE_NUMBER.test(text);
}

/**
 * `major:minor` of a `st_rdev`. Layout: glibc `makedev`, sysdeps/unix/sysv/linux/makedev.h: major bits 0-11
 * in bits 8-19, minor bits 0-7 in bits 0-7, minor bits 8-19 in bits 20-31; Linux has no larger ones
 * (MINORBITS 20, include/linux/kdev_t.h).
 */
export function deviceNumberOf(rdev: number): string {
  const major = (rdev >>> 8) & 0xfff;
  const minor = (rdev & 0xff) | ((rdev >>> 12) & 0xfff00);
  return `${major}:${minor}`;
}

/** Size, block sizes and write protection of a device, from sysfs. */
export interface BlockFacts {
  readonly sizeBytes: number;
  readonly logicalBlockBytes: number;
  readonly physicalBlockBytes: number;
  readonly readOnly: boolean;
}

/**
 * Size, block sizes and write protection of a whole disk, a partition (its disk's queue) or a device-mapper
 * device.
 */
export async function blockFacts(
  deviceNumber: string,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<BlockFacts> {
  const directory = await blockDirectory(deviceNumber, roots);
  // A partition has a file `partition`, and its queue is its disk's, which is the directory above.
  const isPartition = (await tryAttribute(`${directory}/partition`)) !== null;
  const queue = isPartition ? `${directory}/../queue` : `${directory}/queue`;
  const logicalBlockBytes = await readNumber(`${queue}/logical_block_size`, deviceNumber);
  const physical = await tryAttribute(`${queue}/physical_block_size`);
  return {
    sizeBytes: (await readNumber(`${directory}/size`, deviceNumber)) * SECTOR_BYTES,
    logicalBlockBytes,
    physicalBlockBytes: physical === null ? logicalBlockBytes : Number(physical),
    readOnly: (await tryAttribute(`${directory}/ro`)) === '1',
  };
}

/**
 * Names of what holds the device, for example `dm-3` or `md0`. Empty for a mounted device: a file system is
 * no holder here.
 */
export async function holdersOf(deviceNumber: string, roots: SystemRoots = SYSTEM_ROOTS): Promise<string[]> {
  const directory = await blockDirectory(deviceNumber, roots);
  return (await listDirectory(`${directory}/holders`)).sort();
}

/**
 * Device-mapper names of the mirrors (or others) that hold the device, where they have one: `dm/name` of the
 * holders.
 */
export async function holderNamesOf(
  deviceNumber: string,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<string[]> {
  const directory = await blockDirectory(deviceNumber, roots);
  const names: string[] = [];
  for (const holder of await holdersOf(deviceNumber, roots)) {
    const name = await tryAttribute(`${directory}/holders/${holder}/dm/name`);
    if (name !== null) names.push(name);
  }
  return names;
}

/**
 * A lasting identity of the device: the uuid of a device-mapper device, or the worldwide name of a disk. Null
 * for loop devices, ram disks and most virtual disks. A serial number alone is not enough: it may belong to
 * the slot, and a new disk would inherit it.
 */
export async function identityOf(
  deviceNumber: string,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<string | null> {
  const directory = await blockDirectory(deviceNumber, roots);
  const uuid = await tryAttribute(`${directory}/dm/uuid`);
  if (uuid !== null) return uuid === '' ? null : `dm ${uuid}`;
  const isPartition = (await tryAttribute(`${directory}/partition`)) !== null;
  const disk = isPartition ? `${directory}/..` : directory;
  const start = isPartition ? ` from ${await tryAttribute(`${directory}/start`)}` : '';
  for (const file of ['wwid', 'device/wwid', 'device/cid']) {
    const name = await tryAttribute(`${disk}/${file}`);
    if (name !== null && name !== '') return /QEMU|VBOX/i.test(name) ? null : `${name}${start}`;
  }
  return null;
}

/**
 * The device's usual name, and its sequence number, which tells apart disks that had the same device number
 * in this boot. The sequence number is null before Linux 5.15.
 */
export async function diskFactsOf(
  deviceNumber: string,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<{ name: string; sequence: number | null }> {
  const directory = await blockDirectory(deviceNumber, roots);
  const name = (await tryAttribute(`${directory}/dm/name`)) ?? basename(directory);
  const sequence =
    (await tryAttribute(`${directory}/diskseq`)) ?? (await tryAttribute(`${directory}/../diskseq`));
  return { name, sequence: sequence === null ? null : Number(sequence) >>> 0 };
}

/** `major:minor` of the device-mapper devices that hold the device. */
export async function mapperHoldersOf(
  deviceNumber: string,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<string[]> {
  const directory = await blockDirectory(deviceNumber, roots);
  const numbers: string[] = [];
  for (const holder of await holdersOf(deviceNumber, roots)) {
    const number = holder.startsWith('dm-') ? await tryAttribute(`${directory}/holders/${holder}/dev`) : null;
    if (number !== null && isDeviceNumber(number)) numbers.push(number);
  }
  return numbers;
}

/**
 * Device-mapper name of the mirror whose log has this uuid, or null. The mirror is a holder of the log
 * device. Without one, it is the device with the same uuid, because LVM names the log after the volume.
 */
export async function mirrorName(
  uuid: string,
  logDeviceNumber: string | null,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<string | null> {
  const holders = logDeviceNumber === null ? [] : await holderNamesOf(logDeviceNumber, roots).catch(() => []);
  if (holders.length > 0) return mirrorNameOf(holders[0] as string);
  for (const device of await listDirectory(`${roots.sysfsRoot}/block`)) {
    const directory = `${roots.sysfsRoot}/block/${device}/dm`;
    if (device.startsWith('dm-') && (await tryAttribute(`${directory}/uuid`)) === uuid)
      return tryAttribute(`${directory}/name`);
  }
  return null;
}

/**
 * Device numbers of the other devices that this device's holders map to. Rejects if one of them has left
 * sysfs, unless `skipsPulled`.
 */
export async function siblingsOf(
  deviceNumber: string,
  roots: SystemRoots = SYSTEM_ROOTS,
  { skipsPulled = false } = {},
): Promise<string[]> {
  const directory = await blockDirectory(deviceNumber, roots);
  const found = new Set<string>();
  for (const holder of await holdersOf(deviceNumber, roots)) {
    if (!holder.startsWith('dm-')) continue;
    const slaves = `${directory}/holders/${holder}/slaves`;
    for (const slave of await listDirectory(slaves)) {
      // While direct reads are switched on or off, one device has both kinds of table.
      if (isInnerUuid((await tryAttribute(`${slaves}/${slave}/dm/uuid`)) ?? '')) continue;
      const number = await tryAttribute(`${slaves}/${slave}/dev`);
      if (number !== null && isDeviceNumber(number)) found.add(number);
      // The link of a pulled disk stays while a table holds it. Its cache is gone, and nothing can flush it.
      else if (!skipsPulled && (await listDirectory(slaves)).includes(slave))
        throw new Error(`${slave} was pulled`);
    }
  }
  found.delete(deviceNumber);
  return [...found].sort();
}

/** The device-mapper devices that map to several devices, among this device and all below it. */
export async function stackedDevicesOf(
  deviceNumber: string,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<string[]> {
  const directory = await blockDirectory(deviceNumber, roots);
  const isPartition = (await tryAttribute(`${directory}/partition`)) !== null;
  const slaves = `${directory}${isPartition ? '/..' : ''}/slaves`;
  const names = await listDirectory(slaves);
  const found =
    names.length > 1 && (await tryAttribute(`${directory}/dm/name`)) !== null ? [deviceNumber] : [];
  for (const name of names) {
    const number = await tryAttribute(`${slaves}/${name}/dev`);
    if (number !== null) found.push(...(await stackedDevicesOf(number, roots)));
  }
  return found;
}

/** Whether a whole device takes flushes and discards, as a text to compare. */
export async function queueTraitsOf(
  deviceNumber: string,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<string> {
  const queue = `${await blockDirectory(deviceNumber, roots)}/queue`;
  const discards = Number(await tryAttribute(`${queue}/discard_max_bytes`)) > 0;
  return `${await tryAttribute(`${queue}/write_cache`)}, discards ${discards}`;
}

/** Reads one number of a device's I/O statistics. 0 if the device is gone, or the kernel does not count its I/O. */
const statistic =
  (file: 'stat' | 'inflight', field: number) =>
  async (deviceNumber: string, roots: SystemRoots = SYSTEM_ROOTS): Promise<number> => {
    const text = await tryAttribute(`${roots.sysfsRoot}/dev/block/${deviceNumber}/${file}`);
    return Number(text?.split(/\s+/)[field] ?? 0);
  };

/** Reads that the device has ended. */
export const readCountOf = statistic('stat', 0);
/** Writes that the device has ended. */
export const writeCountOf = statistic('stat', 4);
/** Reads that the device has begun and not ended. */
export const readsInFlightOf = statistic('inflight', 0);
/** Writes that the device has begun and not ended. */
export const writesInFlightOf = statistic('inflight', 1);

/** The percentage of time that the kernel may spend on the resync of mirrors (dm-raid1.c). */
export async function readResyncThrottle(roots: SystemRoots = SYSTEM_ROOTS): Promise<number> {
  const text = await tryAttribute(`${roots.sysfsRoot}/module/dm_mirror/parameters/raid1_resync_throttle`);
  return text !== null && /^\d+$/.test(text) ? Number(text) : 100;
}

/**
 * Paths at which the device's node may be, the likeliest first: devtmpfs names it as the kernel does
 * (`DEVNAME` of `uevent`), udev adds `block/<major>:<minor>`. A caller opens one and compares the number: the
 * name may belong to another device by now.
 */
export async function nodePathsOf(
  deviceNumber: string,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<string[]> {
  const directory = await blockDirectory(deviceNumber, roots);
  const uevent = (await tryAttribute(`${directory}/uevent`)) ?? '';
  const name = /^DEVNAME=(.+)$/m.exec(uevent)?.[1];
  const byNumber = `${roots.devRoot}/block/${deviceNumber}`;
  return name === undefined ? [byNumber] : [`${roots.devRoot}/${name}`, byNumber];
}

/**
 * The device's real directory: `..` of a partition must be its disk, not the directory of the symbolic link.
 */
async function blockDirectory(deviceNumber: string, roots: SystemRoots): Promise<string> {
  const link = `${roots.sysfsRoot}/dev/block/${deviceNumber}`;
  try {
    if (!isDeviceNumber(deviceNumber)) throw new RangeError(`${deviceNumber} is not major:minor`);
    return await realpath(link);
  } catch (error) {
    throw new DeviceError(
      'ERR_LOG_DEVICE_MISSING',
      deviceNumber,
      `there is no block device ${deviceNumber} (no ${link}): check the device in the mirror's table, and that sysfs is mounted`,
      { cause: error },
    );
  }
}

/** Whether a look at a device has failed because it is not in sysfs. */
export const isNotInSysfs = (error: unknown): boolean => systemCode((error as Error).cause) === 'ENOENT';

/** No I/O reaches such a device, even if its disk is plugged again. Never rejects. */
export const hasLeftSysfs = (deviceNumber: string): Promise<boolean> =>
  blockDirectory(deviceNumber, SYSTEM_ROOTS).then(() => false, isNotInSysfs);

async function readNumber(path: string, deviceNumber: string): Promise<number> {
  const text = await tryAttribute(path);
  const value = text === null || text === '' ? Number.NaN : Number(text);
  if (Number.isSafeInteger(value) && value >= 0) return value;
  throw new DeviceError(
    'ERR_LOG_DEVICE_OPEN',
    deviceNumber,
    `sysfs lacks an attribute of block device ${deviceNumber}: ${path} holds ${text === null ? 'nothing' : `"${text}"`}; is sysfs mounted?`,
  );
}
