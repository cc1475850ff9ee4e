import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { SECTOR_BYTES } from '@dmlog/protocol';
import type { CopiesAccess } from './copies-access.js';
import { CopiesError, LabelledDisk } from './labelled-disk.js';
import { COPY_BLOCK_BYTES, regionCountOf, writtenAtOf } from './layout.js';

/**
 * Records bytes `from..to-1` of the mirror as written, in the copy of the log on a leg that is no member. The rest of
 * that copy stays as it is. Rejects if the leg fails.
 */
export async function recordWrittenOn(
  access: CopiesAccess,
  id: string,
  from: number,
  to: number,
): Promise<void> {
  const leg = await LabelledDisk.withId(id, access);
  if (leg === null) throw new CopiesError('its label cannot be read');
  try {
    // A new leg has no copy yet, and starts no mirror.
    if (leg.label.epoch === 0) return;
    const regionBytes = leg.label.regionSectors * SECTOR_BYTES;
    // A leg that has missed a growth starts the mirror with its former length.
    const end = Math.min(Math.ceil(to / regionBytes), regionCountOf(leg.label));
    const block = access.allocate(COPY_BLOCK_BYTES);
    for (let region = Math.floor(from / regionBytes); region < end; region++)
      await setWritten(leg, region, block);
  } finally {
    await leg.disk.close();
  }
}

async function setWritten({ disk, label }: LabelledDisk, region: number, block: Uint8Array): Promise<void> {
  const at = BITMAP_OFFSET + Math.floor(region / 8);
  const [inBlock, bit] = [at % COPY_BLOCK_BYTES, 1 << (region % 8)];
  const position = writtenAtOf(label) + at - inBlock;
  await disk.read(block, position);
  if (((block[inBlock] as number) & bit) !== 0) return;
  (block[inBlock] as number) |= bit;
  await disk.write(block, position);
}
