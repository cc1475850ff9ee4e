/** Compares legs that may be written meanwhile. */

import { SECTOR_BYTES, sleep } from '@dmlog/base';
import { alignedBuffer } from '@dmlog/block-device';
import { type LegIo, piecesOf, type Range } from '@dmlog/block-device/internal';

export type ReadableLeg = Pick<LegIo, 'read' | 'close'>;

const PIECE_BYTES = 256 << 10;
/** The pauses before sectors that differ are read again. A write that takes longer counts as a difference. */
const PAUSES_MS = [10, 200, 2000];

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
