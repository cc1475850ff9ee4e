/** Finds and probes legs that a mirror goes on without. */

import { readdir } from 'node:fs/promises';
import { errorText, isOwnFault, SECTOR_BYTES } from '@dmlog/base';
import type { FoundLeg, RecordedLeg } from '@dmlog/log';
import { alignedBuffer } from './aligned.js';
import {
  closeDescriptor,
  O,
  openDescriptor,
  readDescriptor,
  syncDescriptor,
  writeDescriptor,
} from './descriptor.js';
import { DeviceError, LostWritesError } from './errors.js';
import { currentBoot, findLeg } from './leg-identity.js';
import { nodePathsOf, SYSTEM_ROOTS, type SystemRoots } from './sysfs.js';

/** A page: direct I/O accepts it on every disk. */
const PROBE_BYTES = 4096;

/**
 * The leg's current `major:minor`, or null. `boot` is the boot in which the recorded number is valid. An
 * identity that two devices have names neither.
 */
export async function findMissing(
  leg: FoundLeg,
  boot: string | null,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<string | null> {
  const probe = (deviceNumber: string) => findLeg(deviceNumber, roots).catch(() => null);
  const inPlace = leg.deviceNumber === null ? null : await probe(leg.deviceNumber);
  if (inPlace?.identity === leg.identity) {
    const isSameDisk = boot === currentBoot() && inPlace.sequence === leg.sequence;
    if (isSameDisk || (leg.identity !== null && leg.sequence === null)) return leg.deviceNumber;
  }
  if (leg.identity === null) return null;
  const matches: string[] = [];
  for (const deviceNumber of await readdir(`${roots.sysfsRoot}/dev/block`))
    if ((await probe(deviceNumber))?.identity === leg.identity) matches.push(deviceNumber);
  return matches.length === 1 ? (matches[0] as string) : null;
}

/** As {@link findMissing}, but null too where the leg cannot be read. Nothing is written. */
export async function findReadable(
  leg: FoundLeg & Pick<RecordedLeg, 'offsetSectors'>,
  boot: string | null,
): Promise<string | null> {
  const found = await findMissing(leg, boot);
  return found !== null && (await canRead(found, leg.offsetSectors).catch(() => false)) ? found : null;
}

/**
 * Whether the device is unused, and reads and writes. The test reads its first page and writes it back
 * unchanged. That data is stale, and the kernel will copy over it.
 */
export async function isUsable(
  deviceNumber: string,
  offsetSectors: number,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<boolean> {
  let fd: number | null = null;
  try {
    const [path] = await nodePathsOf(deviceNumber, roots);
    fd = await openDescriptor(path as string, O.O_RDWR | O.O_DIRECT | O.O_EXCL | O.O_NONBLOCK);
    const page = alignedBuffer(PROBE_BYTES);
    const at = offsetSectors * SECTOR_BYTES;
    if ((await readDescriptor(fd, page, 0, PROBE_BYTES, at)) !== PROBE_BYTES) return false;
    if ((await writeDescriptor(fd, page, 0, PROBE_BYTES, at)) !== PROBE_BYTES) return false;
    await syncDescriptor(fd);
    return true;
  } catch {
    return false;
  } finally {
    if (fd !== null) await closeDescriptor(fd).catch(() => undefined);
  }
}

/** Rejects if one of the legs cannot be flushed, with a `LostWritesError` if the leg has failed the flush itself. */
export async function flushDevices(
  legs: readonly Pick<RecordedLeg, 'deviceNumber'>[],
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<void> {
  for (const { deviceNumber } of legs) {
    const [path] = await nodePathsOf(deviceNumber ?? '', roots);
    const fd = await openDescriptor(path as string, O.O_RDONLY | O.O_NONBLOCK);
    try {
      await syncDescriptor(fd).finally(() => closeDescriptor(fd));
    } catch (cause) {
      if (isOwnFault(cause)) throw cause;
      const message = `leg ${path} cannot be flushed: ${errorText(cause)}`;
      throw new LostWritesError(
        [deviceNumber ?? ''],
        new DeviceError('ERR_LEG_FLUSH', path as string, message, { cause }),
      );
    }
  }
}

/**
 * Whether the leg's first page can be read, or else its second: a single bad sector is no dead disk. Rejects if the
 * device fails both.
 */
export const canRead = (deviceNumber: string, offsetSectors: number): Promise<boolean> =>
  canReadPage(deviceNumber, offsetSectors).catch((error: unknown) => {
    if (isOwnFault(error)) throw error;
    return canReadPage(deviceNumber, offsetSectors + PROBE_BYTES / SECTOR_BYTES);
  });

/** Reads past the cache. */
export async function canReadPage(deviceNumber: string, offsetSectors: number): Promise<boolean> {
  const [path] = await nodePathsOf(deviceNumber);
  const fd = await openDescriptor(path as string, O.O_RDONLY | O.O_DIRECT | O.O_NONBLOCK);
  const at = Math.floor((offsetSectors * SECTOR_BYTES) / PROBE_BYTES) * PROBE_BYTES;
  const count = await readDescriptor(fd, alignedBuffer(PROBE_BYTES), 0, PROBE_BYTES, at).finally(() =>
    closeDescriptor(fd),
  );
  return count === PROBE_BYTES;
}
