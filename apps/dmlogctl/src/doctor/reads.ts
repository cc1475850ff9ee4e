import type { LogStatus } from '@dmlog/control';
import { SLOW_READS } from '@dmlog/mirrors/internal';
import type { ProcessFinding } from './process.js';

/** Says which mirrors are read slowly, and which have direct writes in vain. */
export function readNotes(logs: readonly LogStatus[]): ProcessFinding[] {
  const live = logs.filter(({ state }) => state === 'live');
  const nameOf = ({ dmName, uuid }: LogStatus): string => dmName ?? uuid;
  const plain = [...new Set(live.filter(({ reads }) => reads === undefined).map(nameOf))];
  const found = live.flatMap((log): ProcessFinding[] =>
    log.reads?.why === undefined
      ? []
      : [
          [
            'note',
            `files on ${nameOf(log)} are ${SLOW_READS}: ${log.reads.why}`,
            'reads are direct when that ends',
          ],
        ],
  );
  for (const log of live)
    if (log.hot?.why !== undefined)
      found.push([
        'note',
        `no extent of ${nameOf(log)} can become hot: ${log.hot.why}`,
        'writes are direct when that ends',
      ]);
  if (plain.length === 0) return found;
  const advice =
    "write directReads = true in the declaration, then: dmlogctl adjust NAME. LVM's mirrors and tables by hand keep the slow reads";
  return [['note', `files on ${plain.join(', ')} are ${SLOW_READS}`, advice], ...found];
}
