/** Scans for labels on the block devices of this machine. */

import { readdir, stat } from 'node:fs/promises';
import { compareText, timeoutsByKey } from '@dmlog/base';
import { deviceNumberOf, holdersOf } from '@dmlog/block-device';
import { findLeg, type NamedLeg, readAttribute, stackedDevicesOf } from '@dmlog/block-device/internal';
import { type Dmsetup, parseLines } from '@dmlog/device-mapper';
import { innerName, isInnerUuid, uuidsOf } from '@dmlog/device-mapper/internal';
import type { LabelReading } from '@dmlog/legs/internal';
import { readLabelOf } from './disks.js';

const BLOCK_DEVICES = '/sys/dev/block';
const UDEV = '/run/udev';
const MULTIPATH_WWIDS = '/etc/multipath/wwids';
/** 1 MiB, the least that a witness has. */
const SECTORS_MIN = 2048;
/** A disk that has to spin up answers within this time. */
const READ_MS_MAX = 15_000;
/** Loop devices on files on loop devices, and so on. */
const LAYERS_MAX = 4;

/** The lines of the table of a device-mapper device, by `major:minor`. */
export type TableOf = (deviceNumber: string) => Promise<readonly string[]>;

export interface BlockDevice extends NamedLeg {
  readonly deviceNumber: string;
}

/**
 * Whether multipath claims the device as a path, or may yet. Its udev rule marks a path before the multipath
 * device is there, and md uses the same mark.
 */
export async function isLeftToMultipath(deviceNumber: string): Promise<boolean> {
  const record = await readAttribute(`${UDEV}/data/b${deviceNumber}`).catch(() => null);
  if (record !== null) return /^E:DM_MULTIPATH_DEVICE_PATH=[12]$/m.test(record);
  const exists = (path: string): Promise<boolean> =>
    stat(path).then(
      () => true,
      () => false,
    );
  // udev has not seen it yet. Virtual devices are never paths.
  for (const path of [MULTIPATH_WWIDS, `${UDEV}/control`]) if (!(await exists(path))) return false;
  return (
    !(await exists(`${BLOCK_DEVICES}/${deviceNumber}/dm`)) &&
    !(await exists(`${BLOCK_DEVICES}/${deviceNumber}/loop`))
  );
}

const isReadDevice = (uuid: string | null): boolean =>
  uuid !== null && isInnerUuid(uuid) && uuid.endsWith(innerName('', 'reads'));

/**
 * The devices that nothing is built on. Paths of a multipath device are left out. A mirror's read device does not
 * count: it keeps a dropped leg for as long as it stays suspended.
 */
export async function topDevices(): Promise<BlockDevice[]> {
  const found = await Promise.all(
    (await readdir(BLOCK_DEVICES)).map(async (deviceNumber) => {
      const attribute = (name: string) => readAttribute(`${BLOCK_DEVICES}/${deviceNumber}/${name}`);
      if (Number(await attribute('size')) < SECTORS_MIN || (await attribute('dm/suspended')) === '1')
        return [];
      if (isInnerUuid((await attribute('dm/uuid')) ?? '') || (await attribute('hidden')) === '1') return [];
      if (await isLeftToMultipath(deviceNumber)) return [];
      const device = await findLeg(deviceNumber).catch(() => null);
      const holders = await holdersOf(deviceNumber).catch(() => []);
      const uuids = await Promise.all(holders.map((holder) => attribute(`holders/${holder}/dm/uuid`)));
      const isHeld = !uuids.every(isReadDevice);
      return device === null || device.isStandIn || isHeld ? [] : { ...device, deviceNumber };
    }),
  );
  return found.flat().sort((a, b) => compareText(a.name, b.name));
}

/** Whether I/O of the device may wait for a daemon of dmlog. True if that cannot be determined. */
export async function liesOnMirror(deviceNumber: string, tableOf: TableOf, layer = 0): Promise<boolean> {
  try {
    for (const below of await stackedDevicesOf(deviceNumber))
      if (uuidsOf(await tableOf(below)).length > 0) return true;
    const file =
      (await readAttribute(`${BLOCK_DEVICES}/${deviceNumber}/loop/backing_file`)) ??
      (await readAttribute(`${BLOCK_DEVICES}/${deviceNumber}/../loop/backing_file`));
    const found = file === null ? null : await stat(file).catch(() => null);
    if (found === null) return false;
    const host = deviceNumberOf(found.isBlockDevice() ? found.rdev : found.dev);
    // Major 0: a file system without a block device.
    return !host.startsWith('0:') && (layer >= LAYERS_MAX || (await liesOnMirror(host, tableOf, layer + 1)));
  } catch {
    return true;
  }
}

/** A daemon scans for disks repeatedly. Without this limit a hanging disk would block all its threads. */
const readInTime = timeoutsByKey(READ_MS_MAX);

/** Null: the device fails, does not answer in time, or has not answered an earlier read yet. */
export async function tryLabelOf(deviceNumber: string, read = readLabelOf): Promise<LabelReading | null> {
  return (await readInTime(deviceNumber, () => read(deviceNumber).catch(() => null))) ?? null;
}

export const tablesBy =
  (dmsetup: Dmsetup): TableOf =>
  async (deviceNumber) => {
    const [major = '', minor = ''] = deviceNumber.split(':');
    return parseLines(await dmsetup(['table', '--major', major, '--minor', minor]));
  };
