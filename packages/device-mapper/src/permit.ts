/**
 * The daemon takes a labelled mirror's table only with a permit: a random word among the log's arguments, which
 * the daemon gives out and accepts once. The permit that `dmsetup table` shows is spent.
 */

import { isLabelled } from './anchor.js';
import { formatMirrorLine, PERMIT, parseMirrorLine } from './mirror-line.js';
import type { Dmsetup } from './run.js';

/** The same commands, with a new permit in each labelled table that they load. Null: the daemon needs none. */
export const withPermits =
  (run: Dmsetup, newPermit: () => string | Promise<string | null>): Dmsetup =>
  (args, input) => {
    const mirror = input === undefined ? null : parseMirrorLine(input);
    if (mirror === null || !isLabelled(mirror.log)) return run(args, input);
    return Promise.resolve(newPermit()).then((permit) => {
      if (permit === null) return run(args, input);
      const log = { ...mirror.log, args: [...mirror.log.args, `${PERMIT}${permit}`] };
      return run(args, `${formatMirrorLine({ ...mirror, log })}\n`);
    });
  };

export function withoutPermit(line: string): string {
  const mirror = parseMirrorLine(line);
  return mirror === null ? line : formatMirrorLine(mirror);
}
