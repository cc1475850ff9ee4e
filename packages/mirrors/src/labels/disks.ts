/** The disks and the file that hold labels, on this machine. */

import { createHash, randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { type FileHandle, mkdir, open } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname } from 'node:path';
import { textIn } from '@dmlog/base';
import type { RegionBitmap } from '@dmlog/bitmap';
import { alignedBuffer } from '@dmlog/block-device';
import { openDirectDisk } from '@dmlog/block-device/internal';
import { formatMirrorLine, legsIn, type MirrorLine } from '@dmlog/device-mapper';
import { labelledMirrorOf } from '@dmlog/device-mapper/internal';
import {
  type CopiesAccess,
  ID_BYTES,
  type Label,
  type LabelReading,
  LogCopies,
  labelOn,
  type RawDisk,
  type ReadLog,
  TAG_BYTES,
} from '@dmlog/legs/internal';

/** On the root file system: mirrors start before others are mounted. */
export const WITNESS_DIRECTORY = '/etc/dmlog/witness';

/** Holds both slots of a label. */
const WITNESS_FILE_BYTES = 65_536;

/**
 * A process that is killed before an fsync would leave a slot in the page cache. The next would overwrite the other
 * slot, and a power cut could then tear both.
 */
const SYNCED = constants.O_RDWR | constants.O_DSYNC;

export const newId = (): string => randomBytes(ID_BYTES).toString('hex');
export const newTag = (): string => randomBytes(TAG_BYTES).toString('hex');

/** This machine as labels name it. The id is a digest: machine-id(5) must stay confidential. */
export function thisOwner(): NonNullable<Label['owner']> {
  const text = textIn('/etc/machine-id');
  const digest = createHash('sha256').update(`dmlog ${text || hostname()}`);
  return { id: digest.digest('hex').slice(0, 2 * ID_BYTES), name: hostname() };
}

/** Rejects if the device cannot be read. */
export async function readLabelOf(deviceNumber: string): Promise<LabelReading> {
  const disk = await openDirectDisk(deviceNumber, false);
  return labelOfOpenDisk(disk).finally(() => disk.close());
}

export const labelOfOpenDisk = (disk: RawDisk): Promise<LabelReading> => labelOn(disk, alignedBuffer);

export const witnessFileOf = (mirror: string): string => `${WITNESS_DIRECTORY}/${mirror}`;

/** It is written in place, so a full file system does not keep a leg from being dropped. */
async function openWitnessFile(mirror: string): Promise<RawDisk> {
  const path = witnessFileOf(mirror);
  const file = await openWhole(path).catch(() => makeOrRead(path));
  const whole = (count: number, bytes: Uint8Array): void => {
    if (count !== bytes.byteLength) throw new Error(`${path} took ${count} of ${bytes.byteLength} bytes`);
  };
  return {
    name: path,
    read: async (target, at) => whole((await file.read(target, 0, target.byteLength, at)).bytesRead, target),
    write: async (source, at) =>
      whole((await file.write(source, 0, source.byteLength, at)).bytesWritten, source),
    close: () => file.close().catch(() => undefined),
  };
}

async function openWhole(path: string): Promise<FileHandle> {
  const file = await open(path, SYNCED);
  const stats = await file.stat().catch(() => null);
  if (stats !== null && stats.size >= WITNESS_FILE_BYTES) return file;
  await file.close();
  throw new Error(`${path} is unfinished`);
}

/**
 * The file gets its size only once its name survives a power cut, so the next process finishes the work of a killed
 * one. The zeros are appended, because another process may have written a label meanwhile.
 */
async function makeOrRead(path: string): Promise<FileHandle> {
  try {
    await mkdir(WITNESS_DIRECTORY, { recursive: true });
    const made = await open(path, 'a', 0o600);
    try {
      await syncPath(WITNESS_DIRECTORY);
      await syncPath(dirname(WITNESS_DIRECTORY));
      await made.writeFile(new Uint8Array(Math.max(0, WITNESS_FILE_BYTES - (await made.stat()).size)));
    } finally {
      await made.close();
    }
    await syncPath(path);
    return await open(path, SYNCED);
  } catch {
    return open(path, 'r');
  }
}

async function syncPath(path: string): Promise<void> {
  const handle = await open(path, 'r');
  await handle.sync().finally(() => handle.close());
}

export interface AccessedDevices {
  /** `major:minor` of the disks to begin with. */
  readonly legs: () => Promise<readonly string[]>;
  /** `major:minor` of the leg or witness with this id. */
  readonly find: (id: string) => Promise<string | null>;
  /** udev probes a disk again when a writer closes it. */
  readonly isWritable: boolean;
}

export function copiesAccess(mirror: string, { legs, find, isWritable }: AccessedDevices): CopiesAccess {
  const openOrNull = async (deviceNumber: string | null): Promise<RawDisk | null> =>
    deviceNumber === null ? null : openDirectDisk(deviceNumber, isWritable).catch(() => null);
  return {
    mirror,
    machine: thisOwner().id,
    openLegs: async () => (await Promise.all((await legs()).map(openOrNull))).filter((disk) => disk !== null),
    open: async (id) => openOrNull(await find(id).catch(() => null)),
    openFile: () => openWitnessFile(mirror).catch(() => null),
    allocate: alignedBuffer,
    newTag,
  };
}

/** Reads label, record and written regions from the legs of a labelled mirror that is up. */
export async function readLiveLog(line: MirrorLine): Promise<ReadLog & { readonly written: RegionBitmap }> {
  const numbers = new Set(legsIn(formatMirrorLine(line)).map(({ device }) => device));
  const devices = { legs: async () => [...numbers], find: async () => null, isWritable: false };
  const copies = new LogCopies(copiesAccess(labelledMirrorOf(line.log.uuid ?? ''), devices));
  try {
    return { ...(await copies.read()), written: copies.written as RegionBitmap };
  } finally {
    await copies.close();
  }
}
