/** When a clustered mirror may become longer, and which length its log then has: docs/internals/failover.md. Pure. */

import { isCopying, type MirrorLegs } from './legs.js';
import type { Report } from './reports.js';

/** The length that some node asks for, in sectors. 0: none does. */
export const requestedSectors = (reports: Iterable<Report>): number =>
  Math.max(0, ...Array.from(reports, ({ growsTo = 0 }) => growsTo));

/**
 * Why the mirror cannot grow to this length. Null: it can. Undefined: some node has not answered yet.
 *
 * The nodes found the log anew, so they must know nothing that the image lacks.
 */
export function whyNotGrow(
  sectors: number,
  legs: MirrorLegs,
  { reports, isInSync }: { readonly reports: ReadonlyMap<number, Report>; readonly isInSync?: boolean },
): string | null | undefined {
  const all = [...reports.values()];
  if (legs.missing.length > 0 || all.some(({ failed }) => failed.length > 0))
    return 'a leg is missing or has failed: bring it back, or replace it';
  if (isCopying(legs) || isInSync !== true) return 'it is not in sync: run dmlogctl wait first';
  const isLabelled = all.some(({ growsLabels }) => growsLabels === true);
  for (const [nodeId, { room, growsLabels = false }] of reports) {
    if (room === undefined || growsLabels !== isLabelled)
      return `clusterd of node ${nodeId} is older: upgrade it first`;
    if (room?.sectors === sectors && room.problem !== null) return `on node ${nodeId}, ${room.problem}`;
  }
  return all.every(({ room }) => room?.sectors === sectors) ? null : undefined;
}

interface Founding {
  /** The length of the founder's replica. */
  readonly sectors: number;
  /** The length that its suspended table has. */
  readonly tableSectors: number;
  /** Undefined: the log device cannot be read. */
  readonly recordedSectors: number | undefined;
  /** The nodes that were halted for the growth. Empty: unknown. */
  readonly halted: readonly number[];
  /** The length with which each member of the group wants to join. */
  readonly offered: ReadonlyMap<number, number>;
}

/**
 * The length that the log gets. Null: that is not known yet. A node that is absent may have resumed its mirror with
 * the recorded length, so only all nodes together can choose another. No open mirror becomes shorter.
 */
export function sectorsToFound({
  sectors,
  tableSectors,
  recordedSectors,
  halted,
  offered,
}: Founding): number | null {
  const isUnanimous = halted.length > 0 && halted.every((nodeId) => offered.get(nodeId) === sectors);
  if (recordedSectors !== undefined) return Math.max(recordedSectors, isUnanimous ? sectors : tableSectors);
  // A longer mirror would be cut off at the next start.
  return isUnanimous || sectors !== tableSectors ? tableSectors : null;
}
