/** In the place of the daemon's `device/descriptor.ts`: I/O to legs. */
import { constants } from 'node:fs';
import { basename } from 'node:path';
import { BLOCKS, EMPTY } from '../legs.js';
import { REGION_SECTORS } from '../parameters.js';
import { FAILURE } from '../store-io.js';
import { type BlockDevice, caller, LOG_NUMBER, NO_ENTRY, type System } from './system.js';

export const O = constants;

const BUSY = Object.assign(new Error('EBUSY (simulated)'), { code: 'EBUSY' });

interface Descriptor {
  readonly device: BlockDevice;
  /** The daemon tries a disk that no table has. */
  readonly isExclusive: boolean;
  /** A write is on the medium when it ends. */
  readonly isSynchronous: boolean;
}

export function openDescriptor(path: string, flags: number): Promise<Descriptor> {
  const process = caller();
  const { system } = process;
  return process.later(() => {
    const device = basename(path) === LOG_NUMBER ? logDeviceOf(system) : system.devices.get(basename(path));
    if (device === undefined) throw NO_ENTRY;
    const isExclusive = (flags & O.O_EXCL) !== 0;
    if (isExclusive && [...system.held, ...(system.readDevice?.held ?? [])].includes(device.number))
      throw BUSY;
    if (isExclusive) device.claimedBy = process;
    return { device, isExclusive, isSynchronous: (flags & O.O_DSYNC) !== 0 };
  });
}

/** Only {@link readDescriptor} can use it. */
function logDeviceOf({ logDisk, nodeId }: System): BlockDevice {
  const unused = (): never => {
    throw new Error('the log device has no regions');
  };
  return {
    number: LOG_NUMBER,
    attributes: {},
    get works() {
      return !logDisk.cutFor.has(nodeId);
    },
    canRead() {
      return this.works;
    },
    read: unused,
    write: unused,
    flush: unused,
  };
}

export async function closeDescriptor({ device, isExclusive }: Descriptor): Promise<void> {
  if (isExclusive) device.claimedBy = null;
}

export async function statDescriptor({
  device: { number },
}: Descriptor): Promise<{ isBlockDevice(): boolean; rdev: number }> {
  const [major = 0, minor = 0] = number.split(':').map(Number);
  return { isBlockDevice: () => true, rdev: (major << 8) | (minor & 0xff) | ((minor & ~0xff) << 12) };
}

function whileItWorks<T>(device: BlockDevice, act: () => T): Promise<T> {
  return caller().later(() => {
    if (!device.works) throw FAILURE;
    return act();
  });
}

export function syncDescriptor({ device }: Descriptor): Promise<void> {
  return whileItWorks(device, () => {
    if (!device.flush()) throw FAILURE;
  });
}

/** A page is one region. An empty disk reads as zeros. */
export function readDescriptor(
  { device }: Descriptor,
  target: Uint8Array,
  offset: number,
  length: number,
  onDisk: number,
): Promise<number> {
  const { labelled } = caller().system;
  if (labelled?.isData(onDisk, length) === false)
    return whileItWorks(device, () =>
      labelled.read(device, target.subarray(offset, offset + length), onDisk),
    );
  const position = onDisk - (labelled?.dataOffsetBytes ?? 0);
  return caller().later(() => {
    const { system } = caller();
    const { random, readErrorChance } = system;
    const first = Math.floor(position / 512 / REGION_SECTORS);
    const regions = Array.from({ length: Math.ceil(length / 512 / REGION_SECTORS) }, (_, i) => first + i);
    if (!regions.every((region) => device.canRead(region))) {
      if (regions.length === 1) system.onUnreadable(device, first);
      throw FAILURE;
    }
    if (readErrorChance > 0 && length > 512 * REGION_SECTORS && random.chance(readErrorChance)) throw FAILURE;
    target.fill(0, offset, offset + length);
    if (device.number === LOG_NUMBER)
      target.set(caller().system.logDisk.media.subarray(position, position + length), offset);
    else
      for (let at = 0; at < length; at += 512 * REGION_SECTORS) {
        const values = device.read((position + at) / 512 / REGION_SECTORS).map((value) => value - EMPTY);
        target.set(new Uint8Array(Uint32Array.from(values).buffer), offset + at);
      }
    return length;
  });
}

/** On a slow disk the data lands late, and the daemon may die before it hears of that. */
export async function writeDescriptor(
  { device, isExclusive, isSynchronous }: Descriptor,
  source: Uint8Array,
  offset: number,
  length: number,
  onDisk: number,
): Promise<number> {
  const process = caller();
  const { random, legWriteMsMax, labelled } = process.system;
  if (labelled !== undefined && (isSynchronous || !labelled.isData(onDisk, length)))
    return labelled.write(device, source.slice(offset, offset + length), onDisk, isSynchronous);
  const position = onDisk - (labelled?.dataOffsetBytes ?? 0);
  const slow = () => new Promise<void>((resolve) => process.io.after(random.below(legWriteMsMax), resolve));
  const lands = isExclusive ? () => {} : process.system.beginCopy(device);
  if (legWriteMsMax > 0) await slow();
  await whileItWorks(device, () => {
    for (let at = 0; at < length; at += 512 * REGION_SECTORS) {
      const region = (position + at) / 512 / REGION_SECTORS;
      const values = new Uint32Array(source.slice(offset + at, offset + at + 4 * BLOCKS).buffer);
      lands(region);
      for (const [i, value] of values.entries()) device.write(region * BLOCKS + i, value + EMPTY);
    }
  });
  if (legWriteMsMax > 0) await process.later(() => {});
  return length;
}
