/** Compares legs that may be written meanwhile. */

import { SECTOR_BYTES, sleep } from '@dmlog/base';
import { alignedBuffer } from '@dmlog/block-device';
import { BLOCK_BYTES, failsOnly, type LegIo, piecesOf, type Range } from '@dmlog/block-device/internal';

export type ReadableLeg = Pick<LegIo, 'read' | 'close'>;

const PIECE_BYTES = 256 << 10;
/** The pauses before sectors that differ are read again. A write that takes longer counts as a difference. */
const PAUSES_MS = [10, 200, 2000];
/** A leg may have several bad areas. It counts as working if it can read in one of these places. */
const GOOD_BLOCK_DISTANCES = [1 / 2, 1 / 4, 3 / 4];

/**
 * The first byte of a sector in which the legs differ and that is not being written, or null. A sector that
 * changes on any leg is under a write, which will reach all legs. Rejects if a leg cannot be read.
 *
 * @param pausesMs empty: nothing is being written.
 */
export async function findDifference(
  legs: readonly ReadableLeg[],
  ranges: Iterable<Range>,
  pausesMs: readonly number[] = PAUSES_MS,
): Promise<number | null> {
  const [early, late] = [readerOf(legs), readerOf(legs)];
  for (const range of ranges)
    for (const piece of piecesOf(range, PIECE_BYTES)) {
      const before = await early(piece);
      const differs = (part: Range): boolean => before.some((data) => !areEqual(data, before[0], part));
      const whole = { from: 0, length: piece.length };
      let sectors = differs(whole) ? piecesOf(whole, SECTOR_BYTES).filter(differs) : [];
      for (const pauseMs of pausesMs) {
        if (sectors.length === 0) break;
        await sleep(pauseMs, { ref: false });
        const now = await late(piece);
        sectors = sectors.filter((sector) => now.every((data, leg) => areEqual(data, before[leg], sector)));
      }
      if (sectors[0] !== undefined) return piece.from + sectors[0].from;
    }
  return null;
}

/**
 * These legs, each reading its bad blocks from the others. A failed comparison would leave only the first leg complete,
 * and its bad blocks would be lost.
 */
export function pastBadBlocks(legs: readonly ReadableLeg[], mirrorBytes: number): ReadableLeg[] {
  const isBadBlock = async (leg: ReadableLeg, block: Range): Promise<boolean> => {
    for (const distance of GOOD_BLOCK_DISTANCES)
      if (await failsOnly(leg, block, mirrorBytes, alignedBuffer(BLOCK_BYTES), distance)) return true;
    return false;
  };
  const readBlock = async (leg: ReadableLeg, data: Uint8Array, block: Range): Promise<boolean> => {
    const canRead = (source: ReadableLeg) =>
      source.read(data, block.from).then(
        () => true,
        () => false,
      );
    if (await canRead(leg)) return true;
    if (!(await isBadBlock(leg, block))) return false;
    for (const other of legs) if (other !== leg && (await canRead(other))) return true;
    data.fill(0);
    return true;
  };
  return legs.map((leg) => ({
    close: () => leg.close(),
    read: (target, from) =>
      leg.read(target, from).catch(async (error: unknown) => {
        for (const block of piecesOf({ from, length: target.byteLength }, BLOCK_BYTES)) {
          const data = target.subarray(block.from - from).subarray(0, block.length);
          if (!(await readBlock(leg, data, block))) throw error;
        }
      }),
  }));
}

/** Reads a piece of each leg, into the same buffers each time. No read is under way when it rejects. */
function readerOf(legs: readonly ReadableLeg[]): (piece: Range) => Promise<Uint8Array[]> {
  const buffers = legs.map(() => alignedBuffer(PIECE_BYTES));
  return async ({ from, length }) => {
    const reads = legs.map((leg, i) => leg.read((buffers[i] as Uint8Array).subarray(0, length), from));
    await Promise.allSettled(reads);
    await Promise.all(reads);
    return buffers;
  };
}

const areEqual = (a: Uint8Array, b: Uint8Array | undefined, { from, length }: Range): boolean =>
  b !== undefined && Buffer.compare(a.subarray(from, from + length), b.subarray(from, from + length)) === 0;
