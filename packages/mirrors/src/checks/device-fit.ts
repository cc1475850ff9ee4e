/** Whether a device can serve a mirror without harm to its data. `--force` overrules none of it. Pure. */

import { SECTOR_BYTES } from '@dmlog/base';
import { COPY_BLOCK_BYTES } from '@dmlog/legs/internal';
import { imageBytes } from '@dmlog/log';
import { type CommandFailure, refusal } from '../common/failure.js';
import type { ProbedDevice } from '../devices/block-device.js';
import { haveSameSignature, signaturesOf } from './leg-comparison.js';

/** The logical sector size of a mirror is the largest of its legs. */
export const sectorBytesOf = (legs: readonly (ProbedDevice | null)[]): number =>
  Math.max(SECTOR_BYTES, ...legs.map((leg) => leg?.sectorBytes ?? 0));

export const writeProtection = ({ path }: ProbedDevice): string =>
  `${path} is write-protected (blockdev --getro ${path})`;

/** With a write-protected leg, dmsetup makes the whole mirror read-only. @throws CommandFailure */
export function requireWritable(device: ProbedDevice): void {
  if (device.isReadOnly === true)
    throw refusal(`${writeProtection(device)}: make it writable, or name another device`);
}

/** What a live mirror requires of a new leg. */
export interface MirrorShape {
  readonly name: string;
  readonly lengthSectors: number;
  readonly sectorBytes: number;
}

/** @throws CommandFailure if the device is too small for a leg, or write-protected. */
export function requireRoom(device: ProbedDevice, { name, lengthSectors }: MirrorShape): void {
  requireWritable(device);
  const bytes = lengthSectors * SECTOR_BYTES;
  if (device.sizeBytes < bytes)
    throw refusal(`${device.path} has ${device.sizeBytes} bytes, and ${name} needs ${bytes}`);
}

/** In blocks that every disk takes. The last region may be a fraction. */
export const logBytesOf = (regions: number): number => imageBytes(Math.ceil(regions), COPY_BLOCK_BYTES);

/** @throws CommandFailure if the device is too small for the log of so many regions. */
export function requireLogRoom({ path, sizeBytes }: ProbedDevice, name: string, regions: number): void {
  const needed = logBytesOf(regions);
  if (sizeBytes < needed)
    throw refusal(`${path} has ${sizeBytes} bytes, and the log of ${name} needs ${needed}`);
}

/** The same for one of several log devices. Its label lies behind its room, so enlarging the device does not help. */
export function requireCopyRoom(
  { deviceNumber, roomBytes }: { readonly deviceNumber: string; readonly roomBytes: number },
  name: string,
  regions: number,
): void {
  const needed = logBytesOf(regions);
  if (roomBytes >= needed) return;
  throw refusal(
    `log device ${deviceNumber} has room for ${roomBytes} bytes, and ${name} needs ${needed}: replace it with a larger one (dmlogctl mirror log)`,
  );
}

/** @throws CommandFailure if the device cannot become a leg of the live mirror. */
export function requireFit(device: ProbedDevice, mirror: MirrorShape): void {
  requireRoom(device, mirror);
  requireSectors(device, mirror.sectorBytes, mirror.name);
}

function requireSectors(device: ProbedDevice, sectorBytes: number, owner: string): void {
  if (sectorBytesOf([device]) <= sectorBytes) return;
  throw refusal(
    `${device.path} has logical sectors of ${device.sectorBytes} bytes, but ${owner} uses ${sectorBytes}: the mirror's sector size would grow, which can make its data unusable. Name a disk with sectors of ${sectorBytes} bytes (lsblk -o NAME,LOG-SEC)`,
  );
}

/** The two may be paths to one disk. If not, the log could not record which of them lacks data. */
export function sameIdRefusal(one: ProbedDevice, other: ProbedDevice): CommandFailure {
  return refusal(
    `${one.path} and ${other.path} have the same WWID, so dmlog cannot tell them apart. If they are two paths to one disk, name the multipath device. If an enclosure gives all disks one id, use logical volumes, or partitions that begin at different sectors`,
  );
}

export const haveSameId = (one: ProbedDevice, other: ProbedDevice): boolean =>
  one.number !== other.number && one.leg?.identity != null && one.leg.identity === other.leg?.identity;

/** A mirror that is to be made. */
export interface NewMirror {
  /** The first one holds the data. */
  readonly legs: readonly ProbedDevice[];
  readonly lengthSectors: number;
  readonly regionSectors: number;
  /** The operator has given the length. */
  readonly hasSize: boolean;
}

/** Checks legs that have not been this mirror before. @throws CommandFailure */
export function requireDataKept(mirror: NewMirror): void {
  const [first, ...others] = mirror.legs;
  if (first === undefined) return;
  const sectorBytes = sectorBytesOf(mirror.legs);
  if (mirror.regionSectors * SECTOR_BYTES < sectorBytes)
    throw refusal(`a leg has sectors of ${sectorBytes} bytes: give a --region-size of at least that`);
  if (signaturesOf(first).length === 0) return;
  // A copy has been a leg before, and the data was made on that mirror.
  const fresh = others.filter((leg) => !haveSameSignature(first, leg));
  for (const leg of fresh) requireSectors(leg, sectorBytesOf([first]), `the first leg, ${first.path},`);
  requireLength(first, mirror, mirror.hasSize || fresh.length === 0);
}

/** @param isLengthMeant data of unknown size is assumed to fit. */
function requireLength(
  first: ProbedDevice,
  { legs, lengthSectors }: NewMirror,
  isLengthMeant: boolean,
): void {
  const bytes = lengthSectors * SECTOR_BYTES;
  if (bytes >= first.sizeBytes) return;
  const short = legs.find(({ sizeBytes }) => sizeBytes < bytes + SECTOR_BYTES);
  const cut = `the mirror would have only ${bytes}${short === undefined ? '' : `, the size of ${short.path}`}`;
  for (const { what, extentBytes } of signaturesOf(first)) {
    if (extentBytes !== undefined && extentBytes > bytes)
      throw refusal(
        `${first.path} holds ${what} of ${extentBytes} bytes, and ${cut}: its end would be cut off. Shrink it first, or make the mirror larger`,
      );
    if (extentBytes === undefined && !isLengthMeant)
      throw refusal(
        `${first.path} holds ${what} that may fill all its ${first.sizeBytes} bytes, and ${cut}. Name a larger leg; or, if no data lies beyond that, give --size ${lengthSectors}s`,
      );
  }
}
