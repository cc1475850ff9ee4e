import { parseJson } from '@dmlog/base';
import type { EpochKeeper } from '@dmlog/legs/internal';
import * as z from 'zod';
import type { RuntimeRecord } from '../state/runtime-record.js';

const KeptEpoch = z.object({ epoch: z.number(), settled: z.number(), tags: z.array(z.string()) });

/**
 * Tells the next daemon which epoch a labelled mirror has reached (rule: a restart forgets nothing). It may reach
 * only a leg that was dropped a moment ago, and no witness.
 *
 * @param isRestored false for a new table: its start may have been forced from an older leg.
 */
export function keptEpoch(record: RuntimeRecord, isRestored: boolean): EpochKeeper {
  return {
    reached: isRestored ? parseJson(KeptEpoch, record.read() ?? '') : null,
    keep: ({ epoch, settled, tags }) =>
      record.write({ epoch, settled, tags: tags.slice(0, epoch - settled + 1) }),
  };
}
