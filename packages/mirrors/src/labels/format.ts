/** Puts labels on disks, and takes them away. */

import { isAllZeros, SECTOR_BYTES } from '@dmlog/base';
import { alignedBuffer } from '@dmlog/block-device';
import { openDirectDisk } from '@dmlog/block-device/internal';
import {
  COPY_BLOCK_BYTES,
  type CopyContent,
  encodeProtection,
  firstContent,
  isWitness,
  type Label,
  type Layout,
  type RawDisk,
  writeFirstLabel,
} from '@dmlog/legs/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { ProbedDevice } from '../devices/block-device.js';
import { labelOfOpenDisk, newId, newTag } from './disks.js';
import type { FoundDisk } from './found-disks.js';
import { SAMPLE_BYTES, samplePositions } from './samples.js';

const MIB = 1 << 20;
export const WITNESS_BYTES_MIN = MIB;
/** blkid reads no further into a device. */
const PROBED_BYTES = 5 * MIB;

type Disk = Pick<ProbedDevice, 'number' | 'sizeBytes' | 'sectorBytes'>;
type Span = readonly [from: number, to: number];

async function withDisk<Result>(
  deviceNumber: string,
  use: (disk: RawDisk) => Promise<Result>,
): Promise<Result> {
  const disk = await openDirectDisk(deviceNumber, true);
  return use(disk).finally(() => disk.close());
}

/** Another disk may have taken the device number since the scan. */
function withFoundDisk(found: FoundDisk, use: (disk: RawDisk) => Promise<void>): Promise<void> {
  return withDisk(found.deviceNumber, async (disk) => {
    const reading = await labelOfOpenDisk(disk);
    if (reading.kind === 'label' && reading.label.leg === found.label.leg) return use(disk);
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `${found.path} has just become another disk, and is left alone: repeat the command`,
    );
  });
}

/**
 * Zeroes the places where the disk, or the mirror on it, could show a signature. Returns whether the disk holds
 * anything else, judging by samples.
 */
export function wipeDisk(device: Disk, label: Label): Promise<boolean> {
  const { number, sizeBytes } = device;
  const start = label.dataOffsetSectors * SECTOR_BYTES;
  const end = start + label.lengthSectors * SECTOR_BYTES;
  const spans: Span[] = [[Math.max(0, wholeBlocks(sizeBytes) - MIB), sizeBytes]];
  if (isWitness(label)) spans.push([0, Math.min(PROBED_BYTES, sizeBytes)]);
  else
    spans.push(
      [0, Math.min(PROBED_BYTES, start)],
      [start, Math.min(start + PROBED_BYTES, end)],
      [Math.max(start, end - MIB), end],
    );
  return withDisk(number, async (disk) => {
    const buffer = alignedBuffer(MIB);
    const isZeros = (from: number, length: number): Promise<boolean> =>
      disk.read(buffer.subarray(0, length), from).then(
        () => isAllZeros(buffer.subarray(0, length)),
        () => false,
      );
    let hasData = false;
    for (const [from, to] of spans)
      for (let at = from; at < to; at += MIB) {
        const length = Math.min(MIB, to - at);
        if (await isZeros(at, length)) continue;
        // An interrupted command may have left a part of a label, and nothing else.
        hasData ||=
          at > 0 ||
          Buffer.compare(buffer.subarray(0, COPY_BLOCK_BYTES), protectionOf(sectorsOf(device))) !== 0;
        await disk.write(buffer.subarray(0, length).fill(0), at);
      }
    for (const at of samplePositions(sizeBytes)) hasData ||= !(await isZeros(wholeBlocks(at), SAMPLE_BYTES));
    return hasData;
  });
}

const wholeBlocks = (bytes: number): number => Math.floor(bytes / COPY_BLOCK_BYTES) * COPY_BLOCK_BYTES;

const sectorsOf = ({ sizeBytes, sectorBytes = SECTOR_BYTES }: Disk): number =>
  Math.floor(sizeBytes / sectorBytes);

function protectionOf(sectors: number): Uint8Array {
  const head = alignedBuffer(COPY_BLOCK_BYTES);
  encodeProtection(head, sectors);
  return head;
}

/** Labels a disk that was wiped. `content`: its first copy of the log, if it is to be a member at once. */
export function labelDisk(device: Disk, label: Label, content: CopyContent | null): Promise<void> {
  return withDisk(device.number, (disk) => labelOpenDisk(disk, sectorsOf(device), label, content));
}

/** The same for an open disk. `sectors` is its size in its own logical sectors. */
export async function labelOpenDisk(
  disk: RawDisk,
  sectors: number,
  label: Label,
  content: CopyContent | null,
): Promise<void> {
  for (const { bytes, position } of content?.pieces ?? []) await disk.write(bytes, position);
  await disk.write(protectionOf(sectors), 0);
  await writeFirstLabel(disk, { ...label, sequence: 0 }, alignedBuffer);
}

/** The label of a new mirror with these legs, as the first gets it. `cluster`: null unless it is clustered. */
export const newMirrorLabel = (
  name: string,
  layout: Layout,
  ids: readonly string[],
  { witnessDevice, cluster }: { readonly witnessDevice: string | null; readonly cluster: string | null },
): Label => ({
  ...layout,
  ...{ mirror: newId(), leg: ids[0] as string, name, hasOldData: false, sequence: 0 },
  ...{ isClustered: cluster !== null, cluster: cluster ?? '' },
  ...{ epoch: 1, settled: 1, tags: [newTag()], legs: ids.map((id) => ({ id, state: 'member', epoch: 1 })) },
  ...{ witness: witnessDevice, witnessSince: 1, witnessDevice, owner: null, guardsFirstWrites: true },
});

/** The log of a new mirror: see `firstContent`. */
export const firstLog = (
  layout: Layout,
  legs: readonly { readonly identity: string; readonly name: string }[],
  state: 'empty' | 'full' | 'unequal',
): CopyContent => firstContent(layout, legs, { state, now: Math.floor(Date.now() / 1000) }, alignedBuffer);

/** The label of a leg that is to be added to the mirror of `label`. */
export const newLegLabel = (label: Label, leg: string, hasOldData: boolean): Label => ({
  ...label,
  ...{ leg, hasOldData, epoch: 0, settled: 0, tags: [], keptTags: [], legs: [] },
  ...{ witness: null, witnessSince: 0, owner: null, guardsFirstWrites: false },
});

/** Takes label and partition table away. The data stays. */
const unlabel = (disk: RawDisk): Promise<void> => disk.write(alignedBuffer(MIB), 0);

export const unlabelDisk = (deviceNumber: string): Promise<void> => withDisk(deviceNumber, unlabel);

export const unlabelFoundDisk = (found: FoundDisk): Promise<void> => withFoundDisk(found, unlabel);

/** Gives a leg another label, in both slots. */
export const relabelDisk = (found: FoundDisk, label: Label): Promise<void> =>
  withFoundDisk(found, (disk) => writeFirstLabel(disk, { ...label, sequence: 0 }, alignedBuffer));
