/**
 * The marks that the log of a lone labelled leg has failed to store. A file in `<stateDir>/marks` keeps them for each
 * mirror, until its log has them.
 */
import { areSameRuns, mergeRuns, type RegionRuns } from '@dmlog/log/internal';
import * as z from 'zod';
import type { Logger } from '../base/logging.js';
import { type StateFiles, stateFileNameOf, stateSubdirectory } from '../failover/state-dir.js';

const Region = z.number().int().min(0);
const MarksFile = z.object({
  uuid: z.string(),
  regions: z.array(z.tuple([Region, Region]).readonly()).readonly(),
});
type MarksFile = z.infer<typeof MarksFile>;

const NO_REGIONS: RegionRuns = [];
export const ALL_REGIONS: RegionRuns = [[0, 2 ** 32]];

const DAMAGED = "a list of marks that a mirror's log lacks cannot be read: all its regions will be copied";

export class SavedMarks {
  readonly #files: StateFiles<MarksFile>;

  constructor(stateDir: string, logger: Logger) {
    this.#files = stateSubdirectory(stateDir, 'marks', { schema: MarksFile, damaged: DAMAGED }, logger);
  }

  /** Call it once, when the previous daemon can no longer change the files. */
  load(): void {
    this.#files.read();
  }

  /** Opens no file, as it is called after each write of the log. The runs may reach past the mirror's end. */
  of(uuid: string): RegionRuns {
    const { all, damaged } = this.#files;
    if (all.size === 0 && damaged.size === 0) return NO_REGIONS;
    const name = stateFileNameOf(uuid);
    return all.get(name)?.regions ?? (damaged.has(name) ? ALL_REGIONS : NO_REGIONS);
  }

  /** These regions are on stable media when this resolves. */
  add(uuid: string, runs: RegionRuns): Promise<void> {
    return this.#files.enqueue(async () => {
      const before = this.of(uuid);
      const regions = mergeRuns([...before, ...runs]);
      if (!areSameRuns(before, regions)) await this.#files.write(stateFileNameOf(uuid), { uuid, regions });
    });
  }

  /** Removes the file, unless it has got more than these runs meanwhile. */
  forget(uuid: string, runs: RegionRuns): Promise<void> {
    return this.#files.enqueue(async () => {
      if (areSameRuns(this.of(uuid), runs)) await this.#files.remove(stateFileNameOf(uuid));
    });
  }
}
