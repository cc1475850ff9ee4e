/** The log devices that have copies of a bare mirror's log, on this machine. */

import { alignedBuffer, blockFacts } from '@dmlog/block-device';
import { openDirectDisk, readAttribute } from '@dmlog/block-device/internal';
import { type CopiesAccess, CopyDisk, type Label, type Roster, type SeenCopy } from '@dmlog/legs/internal';
import { copiesAccess } from '../labels/disks.js';
import { LegFinder } from '../labels/leg-finder.js';
import type { TableOf } from '../labels/scan.js';

export interface CopyDevice extends SeenCopy {
  readonly deviceNumber: string;
  readonly roomBytes: number;
}

interface Access {
  readonly isWritable?: boolean;
  /** An anchor holds it, so it may be the first device of a log that is just getting a second. */
  readonly isAnchored?: boolean;
}

/** Null: the device has no copy. Rejects if it cannot be read. */
async function openCopy(deviceNumber: string, { isWritable = false, isAnchored = false }: Access) {
  const { sizeBytes } = await blockFacts(deviceNumber);
  const disk = await openDirectDisk(deviceNumber, isWritable);
  let found: Awaited<ReturnType<typeof CopyDisk.on>> = null;
  try {
    found = await CopyDisk.on(disk, { sizeBytes, mayBePlain: isAnchored }, alignedBuffer);
    return found;
  } finally {
    if (found === null) await disk.close();
  }
}

/** Null: the device has no copy. Rejects if it cannot be read. */
export async function readCopy(deviceNumber: string, isAnchored = false): Promise<CopyDevice | null> {
  const found = await openCopy(deviceNumber, { isAnchored });
  if (found === null) return null;
  const { disk, label } = found;
  const roster = await disk.readRoster().finally(() => disk.close());
  return { deviceNumber, label, roster, roomBytes: disk.roomBytes };
}

/** Those of these devices that can be read, and have a copy of the log with this id. */
export async function readCopies(id: string, numbers: readonly string[]): Promise<CopyDevice[]> {
  const found = await Promise.all(numbers.map((number) => readCopy(number, true).catch(() => null)));
  return found.filter((copy): copy is CopyDevice => copy?.label.mirror === id);
}

/** Calls `use` with a device whose label is, or will be, behind `roomBytes`, and closes it afterwards. */
export async function withCopyDisk(
  { deviceNumber, roomBytes }: Pick<CopyDevice, 'deviceNumber' | 'roomBytes'>,
  use: (disk: CopyDisk) => Promise<void>,
  isWritable = true,
): Promise<void> {
  const disk = new CopyDisk(await openDirectDisk(deviceNumber, isWritable), roomBytes, alignedBuffer);
  await use(disk).finally(() => disk.close());
}

/**
 * The kernel takes one header in 256 for an Acorn partition table, whose only signature is a checksum. A partition
 * from sector 0 on then shows the disk's copy a second time.
 */
const isPhantom = async (deviceNumber: string): Promise<boolean> =>
  (await readAttribute(`/sys/dev/block/${deviceNumber}/start`)) === '0';

/** Searches for the log devices of one log among all that nothing is built on. */
export const copyFinder = (id: string, tableOf: TableOf, onDuplicates: (names: readonly string[]) => void) =>
  new LegFinder(id, tableOf, onDuplicates, async (deviceNumber) => {
    const copy = await readCopy(deviceNumber);
    return copy === null || (await isPhantom(deviceNumber))
      ? { kind: 'none' }
      : { kind: 'label', label: copy.label, slot: 0 };
  });

export interface LogDevices extends Required<Pick<CopiesAccess, 'contentOn'>> {
  /** `major:minor` of the devices to begin with. */
  readonly numbers: () => readonly string[];
  readonly find: (id: string) => Promise<string | null>;
  readonly wanted: (label: Label) => readonly string[];
  /** A joining device gets this roster, if its own is older. */
  readonly roster: () => Roster | null;
  readonly isWritable: boolean;
}

/** Where `LogCopies` finds the copies of the log with this id. */
export function logDevicesAccess(id: string, devices: LogDevices): CopiesAccess {
  const { numbers, find, wanted, contentOn, isWritable } = devices;
  const open = async (deviceNumber: string | null): Promise<CopyDisk | null> => {
    if (deviceNumber === null) return null;
    const found = await openCopy(deviceNumber, { isWritable, isAnchored: true }).catch(() => null);
    return found?.disk ?? null;
  };
  const giveRoster = async (disk: CopyDisk): Promise<void> => {
    const roster = devices.roster();
    if (roster !== null && roster.sequence > ((await disk.readRoster())?.sequence ?? 0))
      await disk.writeRoster(roster);
  };
  return {
    ...copiesAccess(id, { legs: async () => [], find: async () => null, isWritable }),
    wanted,
    contentOn,
    openLegs: async () => (await Promise.all(numbers().map(open))).filter((disk) => disk !== null),
    open: async (copy) => {
      const disk = await open(await find(copy).catch(() => null));
      // A device that fails this write will also fail the write of the log.
      if (disk !== null) await giveRoster(disk).catch(() => {});
      return disk;
    },
  };
}
