/** In the place of the daemon's `device/descriptor.ts`: I/O to legs. A descriptor is the device itself. */
import { constants } from 'node:fs';
import { basename } from 'node:path';
import { BLOCKS, EMPTY } from '../legs.js';
import { REGION_SECTORS } from '../parameters.js';
import { FAILURE } from '../store-io.js';
import { type BlockDevice, caller, NO_ENTRY } from './system.js';

export const O = constants;

const BUSY = Object.assign(new Error('EBUSY (simulated)'), { code: 'EBUSY' });

export function openDescriptor(path: string, flags: number): Promise<BlockDevice> {
  const { system } = caller();
  return caller().later(() => {
    const device = system.devices.get(basename(path));
    if (device === undefined) throw NO_ENTRY;
    if ((flags & O.O_EXCL) !== 0 && system.held.includes(device.number)) throw BUSY;
    return device;
  });
}

export async function closeDescriptor(): Promise<void> {}

export async function statDescriptor({
  number,
}: BlockDevice): Promise<{ isBlockDevice(): boolean; rdev: number }> {
  const [major = 0, minor = 0] = number.split(':').map(Number);
  return { isBlockDevice: () => true, rdev: (major << 8) | (minor & 0xff) | ((minor & ~0xff) << 12) };
}

function whileItWorks<T>(device: BlockDevice, act: () => T): Promise<T> {
  return caller().later(() => {
    if (!device.works) throw FAILURE;
    return act();
  });
}

export function syncDescriptor(device: BlockDevice): Promise<void> {
  return whileItWorks(device, () => device.flush());
}

/** A page is one region. An empty disk reads as zeros. */
export function readDescriptor(
  device: BlockDevice,
  target: Uint8Array,
  offset: number,
  length: number,
  position: number,
): Promise<number> {
  return whileItWorks(device, () => {
    const values = device.read(position / 512 / REGION_SECTORS).map((value) => value - EMPTY);
    target.fill(0, offset, offset + length).set(new Uint8Array(Uint32Array.from(values).buffer), offset);
    return length;
  });
}

export function writeDescriptor(
  device: BlockDevice,
  source: Uint8Array,
  offset: number,
  length: number,
  position: number,
): Promise<number> {
  return whileItWorks(device, () => {
    const first = (position / 512 / REGION_SECTORS) * BLOCKS;
    const values = new Uint32Array(source.slice(offset, offset + 4 * BLOCKS).buffer);
    for (const [i, value] of values.entries()) device.write(first + i, value + EMPTY);
    return length;
  });
}
