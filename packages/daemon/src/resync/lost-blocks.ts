/**
 * The blocks that a copy has skipped because no complete leg could read them. A file in `<stateDir>/lost` lists them
 * for each mirror, until they are written again.
 */
import { errorText, SECTOR_BYTES } from '@dmlog/base';
import { alignedBuffer } from '@dmlog/block-device';
import {
  BLOCK_BYTES,
  type CopyJob,
  confirmLostBlock,
  isRewritten,
  openLegs,
  type Range,
} from '@dmlog/block-device/internal';
import type { RecordedLegs } from '@dmlog/log';
import * as z from 'zod';
import type { Logger } from '../base/logging.js';
import { type StateFiles, stateFileNameOf, stateSubdirectory } from '../failover/state-dir.js';
import { placesOf } from './open-legs.js';

/** A disk with more bad blocks than this is dying, and the copy stops: 1 MiB. */
export const LOST_BLOCKS_MAX = 256;

const Count = z.number().int().min(0);
const LostBlock = z.object({
  sector: Count,
  sectors: Count.max(BLOCK_BYTES / SECTOR_BYTES),
  digests: z.array(z.string()),
});
type LostBlock = z.infer<typeof LostBlock>;
const LostFile = z.object({ uuid: z.string(), blocks: z.array(LostBlock) });
type LostFile = z.infer<typeof LostFile>;

const DAMAGED =
  'a list of sectors that a mirror has lost cannot be read: check its data, and remove the file';

const rangeOf = ({ sector, sectors }: LostBlock): Range => ({
  from: sector * SECTOR_BYTES,
  length: sectors * SECTOR_BYTES,
});

export class LostBlocks {
  readonly #files: StateFiles<LostFile>;
  readonly #logger: Logger;
  readonly #open: typeof openLegs;

  constructor(stateDir: string, logger: Logger, open = openLegs) {
    this.#files = stateSubdirectory(stateDir, 'lost', { schema: LostFile, damaged: DAMAGED }, logger);
    this.#logger = logger;
    this.#open = open;
  }

  /** Call it once, when the previous daemon can no longer change the files. */
  load(): void {
    this.#files.read();
  }

  /** In ascending order. */
  of(uuid: string): { sector: number; sectors: number }[] {
    return this.#blocksOf(uuid).map(({ sector, sectors }) => ({ sector, sectors }));
  }

  /** See `CopyJob.maySkip`. The block is on record when this resolves to true. */
  async skip(uuid: string, mirrorBytes: number, job: CopyJob, range: Range): Promise<boolean> {
    const digests = await confirmLostBlock(job, range, mirrorBytes);
    if (digests === null || job.isAborted()) return false;
    const [sector, sectors] = [range.from / SECTOR_BYTES, range.length / SECTOR_BYTES];
    const withBlock = (blocks: readonly LostBlock[]): LostBlock[] => {
      const others = blocks.filter((block) => block.sector !== sector);
      if (others.length >= LOST_BLOCKS_MAX) throw new Error(`${LOST_BLOCKS_MAX} blocks are lost already`);
      const earlier = blocks.find((block) => block.sector === sector)?.digests ?? [];
      const block = { sector, sectors, digests: [...new Set([...earlier, ...digests])] };
      return [...others, block].sort((a, b) => a.sector - b.sector);
    };
    const what = `SECTORS ${sector} TO ${sector + sectors - 1} OF THE MIRROR ARE LOST: no complete leg can read them`;
    try {
      await this.#change(uuid, withBlock);
      this.#logger.error({ uuid }, `${what}. The copy goes on. Rewrite them, from a backup if you can`);
      return true;
    } catch (error) {
      this.#logger.error({ uuid, err: error }, `${what}. The copy cannot go on: ${errorText(error)}`);
      return false;
    }
  }

  /** Forgets the blocks that were written since. It needs all legs, because a missing one may have the old data. */
  async review(uuid: string, recorded: RecordedLegs): Promise<void> {
    const blocks = this.#blocksOf(uuid);
    const isWhole = recorded.devices.every(({ staleSince }) => staleSince === null);
    const places = blocks.length > 0 && isWhole ? placesOf(recorded) : null;
    if (places === null) return;
    const legs = await this.#open(places, { isReadOnly: true });
    const buffer = alignedBuffer(BLOCK_BYTES);
    const rewritten: LostBlock[] = [];
    for (const block of blocks)
      if (await isRewritten(legs, rangeOf(block), block.digests, buffer)) rewritten.push(block);
    await Promise.all(legs.map((leg) => leg.close()));
    if (rewritten.length === 0) return;
    await this.#change(uuid, (now) => now.filter((block) => !rewritten.includes(block)));
    this.#logger.info(
      { uuid, sectors: rewritten.map(({ sector }) => sector) },
      'lost sectors were rewritten',
    );
  }

  /** The operator has checked the data. */
  forget(uuid: string): Promise<void> {
    return this.#change(uuid, () => []);
  }

  #blocksOf(uuid: string): readonly LostBlock[] {
    return [...this.#files.all.values()].find((file) => file.uuid === uuid)?.blocks ?? [];
  }

  #change(uuid: string, change: (blocks: readonly LostBlock[]) => LostBlock[]): Promise<void> {
    return this.#files.enqueue(async () => {
      const [name, blocks] = [stateFileNameOf(uuid), change(this.#blocksOf(uuid))];
      await (blocks.length === 0 ? this.#files.remove(name) : this.#files.write(name, { uuid, blocks }));
    });
  }
}
