/**
 * Checks that a disk with the identity of a missing leg holds the mirror's data. USB enclosures and iSCSI
 * servers give one WWID to different disks, and a leg that comes back gets only the dirty regions.
 */
import { SECTOR_BYTES } from '@dmlog/base';
import { readImageRecord } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { alignedBuffer } from './aligned.js';
import { signatureOf } from './blkid.js';
import { BLOCK_BYTES, piecesOf, type Range } from './copy-range.js';
import { closeDescriptor, O, openDescriptor, readDescriptor } from './descriptor.js';
import { nodePathsOf } from './sysfs.js';

const CHUNK_BYTES = 256 * 1024;
/** Read from each leg. Smaller mirrors are compared whole. */
const CHUNKS_MAX = 128;
/** Of those, so many lie at the start, where even an empty file system has data. */
const HEAD_CHUNKS = 16;
const ZEROS = new Uint8Array(BLOCK_BYTES);

export interface ContentPlace {
  /** `major:minor` */
  readonly deviceNumber: string;
  readonly offsetSectors: number;
}

export interface LegReturn {
  /** The disk that has the identity of the missing leg. */
  readonly candidate: ContentPlace;
  /** A leg that has all data. The mirror may be in use. */
  readonly source: ContentPlace;
  readonly sectors: number;
  /** `major:minor`. Null: no log records which regions were written without the leg. */
  readonly logDevice: string | null;
}

/** What two legs hold in the places that were read. */
export interface ContentFacts {
  /** What blkid reports for each; empty: nothing. */
  readonly signatures: { readonly candidate: string; readonly source: string };
  /** Some block is the same on both, and is more than one repeated byte. */
  readonly hasCommonData: boolean;
  /** In a clean region, both have data and not the same. */
  readonly differs: boolean;
  /** In a clean region, only one has zeros. Discarded blocks read so. */
  readonly differsByZeros: boolean;
  /** The candidate is all zeros, the source is not, and parts of the mirror were not read. */
  readonly mayBeEmpty: boolean;
  /** The legs were never copied, so they differ where nothing was written. */
  readonly madeByNosync: boolean;
}

/** Why the candidate is not the leg, or null. Pure. */
export function judgeContent(facts: ContentFacts): string | null {
  const { candidate, source } = facts.signatures;
  if (candidate !== '' && candidate !== source) return `it holds other data (${candidate})`;
  const isRelated = facts.hasCommonData || candidate.includes('UUID=');
  const differs = isRelated ? facts.differs && !facts.madeByNosync : facts.differs || facts.differsByZeros;
  if (differs) return 'it differs from the mirror in regions that were not written since the leg left';
  return facts.mayBeEmpty ? 'it is empty' : null;
}

/** Why the candidate is not the leg, or null. Writes nothing. Rejects if a device cannot be probed. */
export async function whyNotLeg({
  candidate,
  source,
  sectors,
  logDevice,
}: LegReturn): Promise<string | null> {
  const bytes = sectors * SECTOR_BYTES;
  const comparison = await withReader(candidate, (ofCandidate) =>
    withReader(source, (ofSource) => compareContent(ofCandidate, ofSource, bytes)),
  );
  // After the data: a region is dirty before it is written, and stays so while a leg is missing.
  const clean =
    logDevice === null
      ? { differs: false, differsByZeros: false, madeByNosync: false }
      : await withReader({ deviceNumber: logDevice, offsetSectors: 0 }, (log) =>
          inCleanRegions(log, comparison),
        );
  const signature = await signatureOf(candidate, sectors);
  return judgeContent({
    ...clean,
    signatures: { candidate: signature, source: signature === '' ? '' : await signatureOf(source, sectors) },
    hasCommonData: comparison.hasCommonData,
    mayBeEmpty: !comparison.hasData && comparison.byZeros.length > 0 && bytes > CHUNKS_MAX * CHUNK_BYTES,
  });
}

/** Reads past the page cache. The result is valid until the next call. */
type Read = (position: number, length: number) => Promise<Uint8Array>;

async function withReader<T>(
  { deviceNumber, offsetSectors }: ContentPlace,
  use: (read: Read) => Promise<T>,
): Promise<T> {
  const [path] = await nodePathsOf(deviceNumber);
  const fd = await openDescriptor(path as string, O.O_RDONLY | O.O_DIRECT | O.O_NONBLOCK);
  const buffer = alignedBuffer(CHUNK_BYTES);
  const read: Read = async (position, length) =>
    buffer.subarray(0, await readDescriptor(fd, buffer, 0, length, offsetSectors * SECTOR_BYTES + position));
  return use(read).finally(() => closeDescriptor(fd));
}

interface Comparison {
  hasCommonData: boolean;
  /** The candidate is not all zeros. */
  hasData: boolean;
  /** Byte positions of blocks that differ, in ascending order: with data on both legs, and on one. */
  readonly byData: number[];
  readonly byZeros: number[];
}

/**
 * Compares two legs in some places. A bad sector proves nothing about the candidate, so its chunk is left out. Of
 * the first chunk, which has the superblock, only its block is. Rejects if a leg fails most reads.
 */
export async function compareContent(candidate: Read, source: Read, bytes: number): Promise<Comparison> {
  const comparison: Comparison = { hasCommonData: false, hasData: false, byData: [], byZeros: [] };
  let failure: unknown;
  const compares = async ({ from, length }: Range): Promise<boolean> => {
    try {
      addBlocks(comparison, await candidate(from, length), await source(from, length), from);
      return true;
    } catch (error) {
      failure = error;
      return false;
    }
  };
  const comparesAnyBlock = async (chunk: Range): Promise<boolean> => {
    let isAny = false;
    for (const block of piecesOf(chunk, BLOCK_BYTES)) isAny = (await compares(block)) || isAny;
    return isAny;
  };
  const chunks = chunksOf(bytes);
  let leftOut = 0;
  for (const chunk of chunks) {
    if (await compares(chunk)) continue;
    const isUnreadable = chunk.from === 0 ? !(await comparesAnyBlock(chunk)) : 2 * ++leftOut > chunks.length;
    if (isUnreadable) throw failure;
  }
  return comparison;
}

function addBlocks(comparison: Comparison, own: Uint8Array, other: Uint8Array, from: number): void {
  for (let at = 0; at < Math.max(own.length, other.length); at += BLOCK_BYTES) {
    const [a, b] = [own.subarray(at, at + BLOCK_BYTES), other.subarray(at, at + BLOCK_BYTES)];
    const hasData = !areEqual(a, ZEROS);
    comparison.hasData ||= hasData;
    if (areEqual(a, b)) comparison.hasCommonData ||= !areEqual(a.subarray(1), a.subarray(0, -1));
    else (hasData && !areEqual(b, ZEROS) ? comparison.byData : comparison.byZeros).push(from + at);
  }
}

const areEqual = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0;

/** In ascending order, and of whole blocks. */
function chunksOf(bytes: number): Range[] {
  const count = Math.ceil(bytes / CHUNK_BYTES);
  const step = Math.max(1, (count - HEAD_CHUNKS) / (CHUNKS_MAX - HEAD_CHUNKS));
  return Array.from({ length: Math.min(count, CHUNKS_MAX) }, (_, i) => {
    const from = (i < HEAD_CHUNKS ? i : HEAD_CHUNKS + Math.floor((i - HEAD_CHUNKS) * step)) * CHUNK_BYTES;
    return { from, length: Math.floor(Math.min(CHUNK_BYTES, bytes - from) / BLOCK_BYTES) * BLOCK_BYTES };
  });
}

async function inCleanRegions(
  log: Read,
  { byData, byZeros }: Comparison,
): Promise<Pick<ContentFacts, 'differs' | 'differsByZeros' | 'madeByNosync'>> {
  let block = { index: 0, bytes: await log(0, BLOCK_BYTES) };
  const record = readImageRecord(block.bytes);
  if (record === null) throw new Error('the log device has no record of the legs');
  const hasClean = async (positions: readonly number[]): Promise<boolean> => {
    for (const position of positions) {
      const region = Math.floor(position / SECTOR_BYTES / record.regionSizeSectors);
      const at = BITMAP_OFFSET + Math.floor(region / 8);
      const index = Math.floor(at / BLOCK_BYTES);
      if (index !== block.index) block = { index, bytes: await log(index * BLOCK_BYTES, BLOCK_BYTES) };
      if ((((block.bytes[at % BLOCK_BYTES] ?? 0) >> (region % 8)) & 1) === 1) return true;
    }
    return false;
  };
  const { madeByNosync } = record;
  return { differs: await hasClean(byData), differsByZeros: await hasClean(byZeros), madeByNosync };
}
