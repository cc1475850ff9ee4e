/**
 * The marks that an older daemon has left in `<stateDir>/marks`, because a lone labelled leg failed to store them. Each
 * table of that mirror begins with their regions dirty, until its log has them.
 */
import type { DiskLog } from '@dmlog/log';
import type { RegionRuns } from '@dmlog/log/internal';
import * as z from 'zod';
import type { Logger } from '../base/logging.js';
import { type StateFiles, stateFileNameOf, stateSubdirectory } from '../failover/state-dir.js';

const Region = z.number().int().min(0);
const MarksFile = z.object({ uuid: z.string(), regions: z.array(z.tuple([Region, Region])) });
type MarksFile = z.infer<typeof MarksFile>;

const NO_REGIONS: RegionRuns = [];
const DAMAGED = "a list of marks that a mirror's log lacks cannot be read: all its regions will be copied";

export class SavedMarks {
  readonly #files: StateFiles<MarksFile>;
  readonly #logger: Logger;

  constructor(stateDir: string, logger: Logger) {
    this.#files = stateSubdirectory(stateDir, 'marks', { schema: MarksFile, damaged: DAMAGED }, logger);
    this.#logger = logger;
  }

  /** Call it once, when the previous daemon can no longer change the files. */
  load(): void {
    this.#files.read();
  }

  /** Opens no file, as it is called after each write of the log. */
  of(uuid: string, regionCount: number): RegionRuns {
    const { all, damaged } = this.#files;
    if (all.size === 0 && damaged.size === 0) return NO_REGIONS;
    const name = stateFileNameOf(uuid);
    const runs: RegionRuns = all.get(name)?.regions ?? (damaged.has(name) ? [[0, regionCount]] : []);
    return runs.map(([from, to]) => [Math.min(from, regionCount), Math.min(to, regionCount)]);
  }

  /** Removes the file once the log has stored all its marks. Null: there is nothing to remove. Never rejects. */
  review(
    uuid: string,
    disk: Pick<DiskLog, 'regionCount' | 'bitmaps' | 'areMarksDurable'>,
  ): Promise<void> | null {
    const runs = this.of(uuid, disk.regionCount);
    if (runs.length === 0 || !disk.areMarksDurable) return null;
    if (runs.some(([from, to]) => disk.bitmaps.clean.countRange(from, to) > 0)) return null;
    return this.#remove(uuid);
  }

  async #remove(uuid: string): Promise<void> {
    try {
      await this.#files.enqueue(() => this.#files.remove(stateFileNameOf(uuid)));
    } catch (err) {
      this.#logger.warn({ uuid, err }, 'a list of marks cannot be removed: its regions will be copied again');
    }
  }
}
