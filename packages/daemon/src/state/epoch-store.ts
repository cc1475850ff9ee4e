import { parseJson } from '@dmlog/base';
import type { Epoch, EpochStore } from '@dmlog/legs/internal';
import * as z from 'zod';
import type { RuntimeRecord } from './runtime-record.js';

export const StoredEpoch = z.object({ epoch: z.number(), settled: z.number(), tags: z.array(z.string()) });

/** Every label covers it. A start may trust any leg of its table (rule: start only with current legs). */
const ANY_EPOCH: Epoch = { epoch: 0, settled: 0, tags: [] };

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
 * @param table `in use`: the mirror was running under a daemon whose state is lost.
 */
export function openEpochStore(
  record: Pick<RuntimeRecord, 'read' | 'write'>,
  table: 'start' | 'restored' | 'in use',
): EpochStore {
  if (table === 'start') record.write(ANY_EPOCH);
  const saved = table === 'restored' ? parseJson(StoredEpoch, record.read() ?? '') : null;
  return {
    reached: table === 'start' ? ANY_EPOCH : saved,
    keep: (epoch) => record.write(storedEpochOf(epoch)),
  };
}
