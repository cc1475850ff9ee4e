import { createHash } from 'node:crypto';
import { realpath, stat } from 'node:fs/promises';
import { isAllZeros } from '@dmlog/base';
import {
  alignedBuffer,
  blkidSignatures,
  blockFacts,
  type Content,
  deviceNumberOf,
  nodePathsOf,
  type Signature,
} from '@dmlog/block-device';
import {
  closeDescriptor,
  contentOf,
  findLeg,
  HEAD_BYTES,
  listDirectory,
  type NamedLeg,
  O,
  openNumbered,
  SYSTEM_ROOTS,
  TAIL_BYTES,
  tryAttribute,
  unknownContent,
} from '@dmlog/block-device/internal';
import { isNumber, mirrorNameOf } from '@dmlog/device-mapper/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { ImageSource } from './image-source.js';
import { openDevice } from './image-source.js';

/** A block device that the operator has named, as it was before anything is written to it. */
export interface ProbedDevice {
  /** As it was typed: a path, or `major:minor`. */
  readonly path: string;
  /** `major:minor` */
  readonly number: string;
  readonly sizeBytes: number;
  /** Its logical sector size. Absent: 512. */
  readonly sectorBytes?: number;
  /** It is write-protected. */
  readonly isReadOnly?: boolean;
  /** Something other than device-mapper has claimed it, such as a file system. Its content was not read. */
  readonly isClaimed?: boolean;
  /** Devices that hold it, by their device-mapper names where they have one. */
  readonly holders: readonly string[];
  /** Numbers of the devices that it lies on, down to the disks; of a partition, its disk, too. */
  readonly below: readonly string[];
  /** Its identity, as a record of legs has it. */
  readonly leg?: NamedLeg;
  /** `forbidden`: this user may not read it. `unreadable`: it fails, as a dead leg at a boot does. */
  readonly content: Content | 'forbidden' | 'unreadable';
  /** Opens its number without a claim, and resolves with the function that closes it. See `withHeldDisks`. */
  readonly hold?: () => Promise<() => Promise<void>>;
}

/** What `MirrorEnvironment.lookAtDevice` finds out about a device. */
export interface TypedDevice extends Omit<ProbedDevice, 'path'> {
  /** The path as it was typed, or `major:minor`. */
  readonly word: string;
}

/**
 * The deepest stack of device-mapper, md and partitions that is followed. sysfs may change during the walk.
 */
const LAYERS_MAX = 16;

/**
 * Probes a block device of this machine.
 *
 * @throws CommandFailure if it does not exist, or has a user other than device-mapper.
 */
export async function probeSystemDevice(path: string): Promise<TypedDevice> {
  const device = await describe(path);
  if (device.isClaimed === true) throw inUse(withPath(device));
  return device;
}

const withPath = ({ word, ...device }: TypedDevice): ProbedDevice => ({ path: word, ...device });

type Prober = { readonly lookAtDevice?: typeof probeSystemDevice };

/** Probes a device with the environment's function, or else with {@link probeSystemDevice}. */
export const probeDevice = (
  path: string,
  { lookAtDevice = probeSystemDevice }: Prober,
): Promise<ProbedDevice> => lookAtDevice(path).then(withPath);

/** As {@link probeDevice}, but a device that is in use is described, too. */
export function probeLeg(path: string, environment: Prober): Promise<ProbedDevice> {
  return probeDevice(path, environment).catch(
    (error: { readonly claimed?: ProbedDevice }) => error.claimed ?? Promise.reject(error),
  );
}

/** Null where the device does not exist. */
export const orMissing = (probed: Promise<ProbedDevice>): Promise<ProbedDevice | null> =>
  probed.catch((error: unknown) => {
    if (error instanceof CommandFailure && error.exitCode === ExitCode.NO_INPUT) return null;
    throw error;
  });

/** The refusal of a device that something other than device-mapper has claimed. */
export function inUse(device: ProbedDevice): CommandFailure {
  const { path } = device;
  const message = `${path} is in use, as a mounted file system, swap, md or through a partition (lsblk ${path}): nothing was made; free it, or name another device`;
  return Object.assign(new CommandFailure(ExitCode.SYSTEM, message), { claimed: device });
}

async function describe(path: string): Promise<TypedDevice> {
  const number = await numberOf(path);
  const directory = await realpath(`${SYSTEM_ROOTS.sysfsRoot}/dev/block/${number}`).catch((cause) => {
    throw new CommandFailure(ExitCode.NO_INPUT, `there is no block device ${path}`, { cause });
  });
  // First, so that `withHeldDisks` notices an exchange during the probe too.
  const leg = await findLeg(number);
  const { sizeBytes, logicalBlockBytes, readOnly } = await blockFacts(number);
  const holders = await Promise.all(
    (await listDirectory(`${directory}/holders`)).map(
      async (name) => (await tryAttribute(`${directory}/holders/${name}/dm/name`)) ?? name,
    ),
  );
  const content = await readContent(number);
  return {
    word: path,
    number,
    sizeBytes,
    sectorBytes: logicalBlockBytes,
    isReadOnly: readOnly,
    isClaimed: content === 'claimed',
    holders: [...new Set(holders.map(mirrorNameOf))],
    below: [...(await devicesBelow(directory))],
    leg,
    content: content === 'claimed' ? { isLog: false, signatures: [] } : content,
    hold: async () => {
      const { fd } = await openNumbered(number, O.O_RDONLY | O.O_NONBLOCK);
      return () => closeDescriptor(fd);
    },
  };
}

/** `major:minor` of a device, which is not opened. @throws CommandFailure if there is none. */
export async function numberOf(path: string): Promise<string> {
  if (isNumber(path)) return path;
  const found = await stat(path).catch((cause) => {
    const message = `${JSON.stringify(path)}: there is no such device; nothing was made: see lsblk`;
    throw new CommandFailure(ExitCode.NO_INPUT, message, { cause });
  });
  if (found.isBlockDevice()) return deviceNumberOf(found.rdev);
  throw new CommandFailure(
    ExitCode.SYSTEM,
    `${path} is not a block device: nothing was made; name one, or attach the file to a loop device (losetup)`,
  );
}

export const numberOrNull = (path: string): Promise<string | null> => numberOf(path).catch(() => null);

async function devicesBelow(directory: string, layer = 0): Promise<Set<string>> {
  const found = new Set<string>();
  if (layer > LAYERS_MAX) return found;
  const lower = (await listDirectory(`${directory}/slaves`)).map((name) => `${directory}/slaves/${name}`);
  if ((await tryAttribute(`${directory}/partition`)) !== null) lower.push(`${directory}/..`);
  for (const link of lower) {
    const device = await realpath(link).catch(() => null);
    const number = device === null ? null : await tryAttribute(`${device}/dev`);
    if (device === null || number === null) continue;
    found.add(number);
    for (const deeper of await devicesBelow(device, layer + 1)) found.add(deeper);
  }
  return found;
}

/** Bypasses the page cache: another node may have written the device since it was read here. */
async function readContent(number: string): Promise<ProbedDevice['content'] | 'claimed'> {
  const source = await openDevice(number).catch((error: unknown) => {
    const { code, cause } = error as { code?: unknown; cause?: { code?: unknown } };
    if (cause?.code === 'EACCES' || cause?.code === 'EPERM') return 'forbidden' as const;
    if (code === 'ERR_LOG_DEVICE_IN_USE') return 'claimed' as const;
    throw error;
  });
  if (typeof source === 'string') return source;
  try {
    return await examine(source, await nodeOf(number));
  } catch (error) {
    if ((error as { code?: unknown }).code === 'ERR_LOG_DEVICE_READ') return 'unreadable';
    throw error;
  } finally {
    await source.close();
  }
}

/** The path of a block device, which is not opened. */
export async function nodeOf(number: string): Promise<string> {
  for (const path of await nodePathsOf(number))
    if ((await numberOf(path).catch(() => null)) === number) return path;
  throw new CommandFailure(ExitCode.NO_INPUT, `block device ${number} went away while it was examined`);
}

/** blkid reads no further from either end of a device. The last header of LUKS2 is at 4 MiB. */
const PROBED_BYTES = (4 << 20) + 65_536;
const PIECE_BYTES = 256 << 10;

/**
 * Finds out what a device holds: by the magic numbers that dmlog knows, then by blkid.
 *
 * @param path of the same device or file, for blkid.
 * @throws if the first or the last bytes cannot be read.
 */
export async function examine(source: ImageSource, path: string): Promise<Content> {
  const { head, tail } = await endsOf(source);
  const known = contentOf({ sizeBytes: source.sizeBytes, sectorBytes: source.blockBytes, head, tail });
  if (known.isLog) return known;
  const isZeros = [head, tail].every(isAllZeros);
  const digest = isZeros ? {} : { digest: createHash('sha256').update(head).update(tail).digest('hex') };
  if (known.signatures.some(({ id }) => id !== '')) return { ...known, ...digest };
  const signatures = [...known.signatures, ...(await blkidSignatures(path))];
  return {
    ...known,
    ...digest,
    signatures: signatures.length > 0 ? signatures : await unreadableContent(source),
  };
}

const wholeBytesOf = ({ sizeBytes, blockBytes }: ImageSource): number => sizeBytes - (sizeBytes % blockBytes);

async function endsOf(source: ImageSource) {
  const whole = wholeBytesOf(source);
  const length = Math.min(TAIL_BYTES, whole);
  return {
    head: await source.read(Math.min(HEAD_BYTES, whole)),
    tail: await source.read(length, whole - length),
  };
}

/** Reads all that blkid may have read. */
async function unreadableContent(source: ImageSource): Promise<Signature[]> {
  const whole = wholeBytesOf(source);
  const buffer = alignedBuffer(PIECE_BYTES);
  const read = async (from: number, to: number): Promise<void> => {
    for (let at = from; at < to; at += PIECE_BYTES)
      await source.read(Math.min(PIECE_BYTES, to - at), at, buffer);
  };
  try {
    await read(0, Math.min(PROBED_BYTES, whole));
    await read(Math.max(PROBED_BYTES, whole - PROBED_BYTES), whole);
    return [];
  } catch {
    return [unknownContent('a part of it cannot be read')];
  }
}
