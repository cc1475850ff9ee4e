/** Block devices as udev knows them. */

import { posix } from 'node:path';
import { namesIn, textIn } from '@dmlog/base';
import type { BootHost } from '../environment/boot-host.js';

export interface BlockDevice {
  /** The kernel's name, such as `sda1`. */
  readonly name: string;
  /** Every path in /dev that leads to it. */
  readonly paths: readonly string[];
  readonly properties: Readonly<Record<string, string>>;
  /** Kernel names of the devices that it lies on: the disk of a partition, the devices of a table. */
  readonly below: readonly string[];
}

/** The type that the rules of packaging/udev give to a hidden device. */
const HIDDEN_TYPE = 'dmlog_raid_member';

export const isHidden = ({ properties }: BlockDevice): boolean => properties['ID_FS_TYPE'] === HIDDEN_TYPE;

/** Of the kernel, or mapped by kpartx. */
export const isPartition = ({ properties }: BlockDevice): boolean =>
  properties['DEVTYPE'] === 'partition' || /^part\d/.test(properties['DM_UUID'] ?? '');

/** What blkid found on the device, also if it is hidden; empty: nothing. */
export const contentOf = (device: BlockDevice): string =>
  device.properties[isHidden(device) ? 'DMLOG_CONTENT' : 'ID_FS_TYPE'] ?? '';

export const mirrorDevice = (devices: readonly BlockDevice[], name: string): BlockDevice | undefined =>
  devices.find(({ properties }) => properties['DM_NAME'] === name);

export const partitionsOf = (devices: readonly BlockDevice[], whole: BlockDevice): BlockDevice[] =>
  devices.filter((device) => isPartition(device) && device.below.includes(whole.name));

/** Reads udev's database, and no disk. */
export async function blockDevices({ root, run }: BootHost): Promise<BlockDevice[]> {
  const all = namesIn(`${root}/sys/class/block`).map((name) => `/sys/class/block/${name}`);
  if (all.length === 0) return [];
  // A device that disappears meanwhile makes udevadm fail, and the others are still printed.
  const { stdout } = await run('udevadm', ['info', '--query=all', ...all]);
  return stdout.split('\n\n').flatMap((record) => {
    const lines = [...record.matchAll(/^E: (\w+)=(.*)$/gm)];
    const properties: Record<string, string> = Object.fromEntries(lines.map((line) => line.slice(1)));
    const { DEVPATH, DEVNAME, DEVLINKS, DEVTYPE, MAJOR, MINOR } = properties;
    if (DEVPATH === undefined || DEVNAME === undefined) return [];
    return {
      name: posix.basename(DEVPATH),
      paths: [DEVNAME, `/dev/block/${MAJOR}:${MINOR}`, ...(DEVLINKS?.split(' ') ?? [])],
      properties,
      below:
        DEVTYPE === 'partition'
          ? [posix.basename(posix.dirname(DEVPATH))]
          : namesIn(`${root}/sys${DEVPATH}/slaves`),
    };
  });
}

/** Those of the devices that are mounted, or used as swap. */
export function devicesInUse({ root }: BootHost, devices: readonly BlockDevice[]): BlockDevice[] {
  const lines = ['self/mounts', 'swaps'].flatMap((file) => textIn(`${root}/proc/${file}`).split('\n'));
  const sources = new Set(lines.map((line) => line.split(/\s/)[0]));
  return devices.filter(({ paths }) => paths.some((path) => sources.has(path)));
}
