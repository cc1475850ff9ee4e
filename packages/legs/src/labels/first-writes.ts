import type { RecordedLeg } from '@dmlog/log';
import { SECTOR_BYTES } from '@dmlog/protocol';
import type { CopiesAccess } from './copies-access.js';
import { type Piece, writePieces } from './copy-content.js';
import { allEnded, type LabelledDisk } from './labelled-disk.js';
import type { Layout } from './layout.js';

/** The regions that are under way at once on a leg take up to this much memory. */
const BATCH_BYTES = 4 << 20;

/** Works on those of these legs that have not failed, in parallel. A leg whose work rejects has failed. */
type OnEach = (legs: readonly LabelledDisk[], work: (leg: LabelledDisk) => Promise<void>) => Promise<unknown>;

/**
 * Makes disks that held other data equal in a region, before its first write. That write fills only a part of
 * the region, and scrub could not tell the leftovers from corruption. No kernel writes the region meanwhile.
 *
 * One machine writes zeros. A cluster copies from a complete leg, which a late write of a lost node then cannot
 * harm (rule: labels wait for fencing).
 */
export class FirstWrites {
  /** Whether the leg may hold other data. */
  readonly isUsed: (leg: LabelledDisk) => boolean;
  readonly #access: CopiesAccess;
  /** Zeros, unless the mirror is clustered. */
  #buffer: Uint8Array | null = null;

  constructor(access: CopiesAccess) {
    this.#access = access;
    this.isUsed = ({ label }) => access.assumesUsed === true || label.hasOldData;
  }

  async prepare(
    regions: readonly number[],
    legs: readonly LabelledDisk[],
    complete: readonly RecordedLeg[],
    onEach: OnEach,
  ): Promise<void> {
    const used = legs.filter(this.isUsed);
    const label = used[0]?.label;
    if (label === undefined || (label.isClustered && legs.length === 1)) return;
    const perBatch = Math.ceil(BATCH_BYTES / (label.regionSectors * SECTOR_BYTES));
    // Blank legs first, so that they stay blank.
    const sources = complete
      .flatMap(({ identity }) => legs.find((leg) => leg.label.leg === identity) ?? [])
      .sort((a, b) => Number(a.label.hasOldData) - Number(b.label.hasOldData));
    for (let at = 0; at < regions.length; at += perBatch) {
      const batch = regions.slice(at, at + perBatch);
      const pieces = this.#piecesOf(batch, label);
      const targets = label.isClustered ? await readSource(pieces, sources, legs, used) : used;
      // A resync copies around bad sectors.
      if (targets === null) this.#access.onUnprepared?.([], batch);
      else await onEach(targets, ({ disk }) => writePieces(disk, pieces));
    }
  }

  #piecesOf(
    regions: readonly number[],
    { dataOffsetSectors, lengthSectors, regionSectors }: Layout,
  ): Piece[] {
    this.#buffer ??= this.#access.allocate(BATCH_BYTES);
    const buffer = this.#buffer;
    return regions.map((region, i) => {
      const sectors = Math.min(regionSectors, lengthSectors - region * regionSectors);
      const from = i * regionSectors * SECTOR_BYTES;
      return {
        bytes: buffer.subarray(from, from + sectors * SECTOR_BYTES),
        position: (dataOffsetSectors + region * regionSectors) * SECTOR_BYTES,
      };
    });
  }
}

/** Fills the pieces from the first source that can be read. Returns the legs that may differ from it. Null: none can. */
async function readSource(
  pieces: readonly Piece[],
  sources: readonly LabelledDisk[],
  legs: readonly LabelledDisk[],
  used: readonly LabelledDisk[],
): Promise<LabelledDisk[] | null> {
  for (const source of sources) {
    const isRead = await allEnded(
      pieces.map(({ bytes, position }) => source.disk.read(bytes, position)),
    ).then(
      () => true,
      () => false,
    );
    if (isRead) return (used.includes(source) ? legs : used).filter((leg) => leg !== source);
  }
  return null;
}
