import { parseJson } from '@dmlog/base';
import type { Epoch, EpochStore } from '@dmlog/legs/internal';
import * as z from 'zod';
import type { RuntimeRecord } from './runtime-record.js';

export const StoredEpoch = z.object({ epoch: z.number(), settled: z.number(), tags: z.array(z.string()) });

/** A label's epoch, without the tags from before its last settled one. */
export const storedEpochOf = ({ epoch, settled, tags }: Epoch): Epoch => ({
  epoch,
  settled,
  tags: tags.slice(0, epoch - settled + 1),
});

/**
 * Saves a labelled mirror's epoch for the next daemon (rule: a restart forgets nothing), which may reach only
 * a leg that was dropped a moment ago, and no witness.
 *
 * @param isRestored false for a new table: its start may have been forced from an older leg.
 */
export function openEpochStore(record: RuntimeRecord, isRestored: boolean): EpochStore {
  return {
    reached: isRestored ? parseJson(StoredEpoch, record.read() ?? '') : null,
    keep: (epoch) => record.write(storedEpochOf(epoch)),
  };
}
