import { readdir, readFile, realpath, stat } from 'node:fs/promises';
import { blockFacts, deviceNumberOf, findLeg, type NamedLeg, SYSTEM_ROOTS } from '@dmlog/daemon';
import { isNumber } from '@dmlog/device-mapper';
import { CommandFailure, ExitCode } from './exit-codes.js';
import { openDevice } from './image-source.js';
import { type Content, contentOf, HEAD_BYTES, TAIL_BYTES } from './signatures.js';

/** A block device that a person named, as it was before anything is written to it. */
export interface TypedDevice {
  /** As it was typed: a path, or `major:minor`. */
  readonly word: string;
  /** `major:minor` */
  readonly number: string;
  readonly sizeBytes: number;
  /** Devices that hold it, by their device-mapper names where they have one. */
  readonly holders: readonly string[];
  /** Numbers of the devices that it lies on, down to the disks; of a partition, its disk, too. */
  readonly below: readonly string[];
  /** As the log of a mirror knows it. */
  readonly leg?: NamedLeg;
  /** `forbidden`: this user may not read it. `unreadable`: it fails, as a dead leg at a boot does. */
  readonly content: Content | 'forbidden' | 'unreadable';
}

/**
 * The deepest stack of device-mapper, md and partitions that is followed. sysfs may change during the walk.
 */
const LAYERS_MAX = 16;

/**
 * Examines a block device.
 *
 * @throws CommandFailure if it does not exist, or has a user other than device-mapper.
 */
export async function lookAtDevice(word: string): Promise<TypedDevice> {
  const number = await numberOf(word);
  const directory = await realpath(`${SYSTEM_ROOTS.sysfsRoot}/dev/block/${number}`).catch((cause) => {
    throw new CommandFailure(ExitCode.NO_INPUT, `there is no block device ${word}`, { cause });
  });
  const { sizeBytes } = await blockFacts(number);
  const holders = await Promise.all(
    (await namesIn(`${directory}/holders`)).map(
      async (name) => (await textOf(`${directory}/holders/${name}/dm/name`)) ?? name,
    ),
  );
  return {
    word,
    number,
    sizeBytes,
    holders,
    below: [...(await devicesBelow(directory))],
    leg: await findLeg(number),
    content: await readContent(word, number),
  };
}

async function numberOf(word: string): Promise<string> {
  if (isNumber(word)) return word;
  const found = await stat(word).catch((cause) => {
    const message = `${JSON.stringify(word)}: there is no such device; nothing was made: see lsblk`;
    throw new CommandFailure(ExitCode.NO_INPUT, message, { cause });
  });
  if (found.isBlockDevice()) return deviceNumberOf(found.rdev);
  throw new CommandFailure(
    ExitCode.SYSTEM,
    `${word} is not a block device: nothing was made; name one, or attach the file to a loop device (losetup)`,
  );
}

async function devicesBelow(directory: string, layer = 0): Promise<Set<string>> {
  const found = new Set<string>();
  if (layer > LAYERS_MAX) return found;
  const lower = (await namesIn(`${directory}/slaves`)).map((name) => `${directory}/slaves/${name}`);
  if ((await textOf(`${directory}/partition`)) !== null) lower.push(`${directory}/..`);
  for (const link of lower) {
    const device = await realpath(link).catch(() => null);
    const number = device === null ? null : await textOf(`${device}/dev`);
    if (device === null || number === null) continue;
    found.add(number);
    for (const deeper of await devicesBelow(device, layer + 1)) found.add(deeper);
  }
  return found;
}

/** Past the page cache: another node may have written the device since it was read here. */
async function readContent(word: string, number: string): Promise<TypedDevice['content']> {
  const source = await openDevice(number).catch((error: unknown) => {
    const { code, cause } = error as { code?: unknown; cause?: { code?: unknown } };
    if (cause?.code === 'EACCES' || cause?.code === 'EPERM') return 'forbidden' as const;
    if (code !== 'ERR_LOG_DEVICE_IN_USE') throw error;
    throw new CommandFailure(
      ExitCode.SYSTEM,
      `${word} is in use, as a mounted file system, swap, md or through a partition (lsblk ${word}): nothing was made; free it, or name another device`,
      { cause: error },
    );
  });
  if (source === 'forbidden') return source;
  try {
    const { sizeBytes, blockBytes } = source;
    const tailBytes = Math.min(TAIL_BYTES, sizeBytes - (sizeBytes % blockBytes));
    const head = await source.read(Math.min(HEAD_BYTES, sizeBytes));
    const tail = await source.read(tailBytes, sizeBytes - tailBytes);
    return contentOf({ sizeBytes, head, tail });
  } catch (error) {
    if ((error as { code?: unknown }).code === 'ERR_LOG_DEVICE_READ') return 'unreadable';
    throw error;
  } finally {
    await source.close();
  }
}

const namesIn = (directory: string): Promise<string[]> => readdir(directory).catch(() => []);
const textOf = (path: string): Promise<string | null> =>
  readFile(path, 'utf8').then(
    (text) => text.trim(),
    () => null,
  );
