/** The written regions in the copy of the log on one leg, which may be no member. */
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { SECTOR_BYTES } from '@dmlog/protocol';
import type { CopiesAccess } from './copies-access.js';
import { CopiesError, LabelledDisk } from './labelled-disk.js';
import { COPY_BLOCK_BYTES, IMAGE_AT, regionCountOf, writtenAtOf } from './layout.js';

/** Bytes `from..to-1` of the mirror on the leg with this id. */
export interface LegSpan {
  readonly id: string;
  readonly from: number;
  readonly to: number;
}

/** Records the span as written. The rest of the copy stays as it is, and no other node may be writing it. */
export const recordWrittenOn = (access: CopiesAccess, span: LegSpan): Promise<void> =>
  forEachUnwritten(access, span, (bit) => bit.set());

/** Rejects unless the copy knows the span as written. Writes nothing. */
export const requireWrittenOn = (access: CopiesAccess, span: LegSpan): Promise<void> =>
  forEachUnwritten(access, span, async (_, leg, region) => {
    // A region is recorded before it is cleaned, so it may have been both since the first read.
    const isClean = (await readBit(access, leg, IMAGE_AT, region)).isSet;
    if (isClean && !(await readBit(access, leg, writtenAtOf(leg.label), region)).isSet)
      throw new CopiesError('its copy of the log is outdated');
  });

interface Bit {
  readonly isSet: boolean;
  set(): Promise<void>;
}

async function forEachUnwritten(
  access: CopiesAccess,
  { id, from, to }: LegSpan,
  use: (bit: Bit, leg: LabelledDisk, region: number) => Promise<void>,
): Promise<void> {
  const leg = await LabelledDisk.withId(id, access);
  if (leg === null) throw new CopiesError('its label cannot be read');
  try {
    // A new leg has no copy yet, and starts no mirror.
    if (leg.label.epoch === 0) return;
    const regionBytes = leg.label.regionSectors * SECTOR_BYTES;
    // A leg that has missed a growth starts the mirror with its former length.
    const end = Math.min(Math.ceil(to / regionBytes), regionCountOf(leg.label));
    for (let region = Math.floor(from / regionBytes); region < end; region++) {
      const bit = await readBit(access, leg, writtenAtOf(leg.label), region);
      if (!bit.isSet) await use(bit, leg, region);
    }
  } finally {
    await leg.disk.close();
  }
}

async function readBit(
  { allocate }: CopiesAccess,
  { disk }: LabelledDisk,
  bitmapAt: number,
  region: number,
): Promise<Bit> {
  const at = BITMAP_OFFSET + Math.floor(region / 8);
  const [inBlock, mask] = [at % COPY_BLOCK_BYTES, 1 << (region % 8)];
  const [block, position] = [allocate(COPY_BLOCK_BYTES), bitmapAt + at - inBlock];
  await disk.read(block, position);
  const set = (): Promise<void> => {
    (block[inBlock] as number) |= mask;
    return disk.write(block, position);
  };
  return { isSet: ((block[inBlock] as number) & mask) !== 0, set };
}
