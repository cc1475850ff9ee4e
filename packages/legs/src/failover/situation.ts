/** What the state machine of legs is told at each step, and what keeps it from changing the legs. Pure. */

import type { MirrorLegs } from './legs.js';
import type { Directive, Report } from './reports.js';

/** The record of legs, on the log device or wherever else it is kept. */
export interface RecordFacts {
  /** What the last write has recorded, or the next one will. Null: nothing, or a leg has no identity. */
  readonly legs: MirrorLegs | null;
  /** `to-change`: {@link legs} lacks the last `record` effect. `writing`: it is not on stable media yet. */
  readonly state: 'unread' | 'to-change' | 'writing' | 'durable';
  /** No write is under way that may still cost a labelled leg its copy of the log. */
  readonly isQuiet: boolean;
  readonly hasFailed: boolean;
  /** The legs to assume while the record is not durable, if none are known. Undefined: wait for the record. */
  readonly substitute?: MirrorLegs | null | undefined;
  /** The labelled legs that have a current copy of the log. Absent: unknown, or the legs have no labels. */
  readonly holders?: readonly string[] | null | undefined;
}

/** A node whose kernel has the mirror. */
export interface NodeFacts {
  readonly nodeId: number;
  /** Its daemon is down. */
  readonly isAbsent: boolean;
  readonly hasMarks: boolean;
}

export interface Situation {
  readonly record: RecordFacts;
  readonly nodes: readonly NodeFacts[];
  /** By node, also of nodes that are only joining. */
  readonly reports: ReadonlyMap<number, Report>;
  /** The deciding node's report. The group may not have received it yet. */
  readonly ownReport: Report;
  /** The last reports of nodes whose daemons are down. */
  readonly absentReports: readonly Report[];
  /** Lost nodes that may still read a leg. */
  readonly unfenced: readonly number[];
  /** Nodes that may have a live table, and that {@link nodes} lacks. */
  readonly unknownNodes?: readonly number[];
  /** A region was given up since all were in sync last: kernels may have written it on the first leg alone. */
  readonly isFirstAhead: boolean;
  /** All regions are in sync. Absent: unknown. */
  readonly isInSync?: boolean;
  /** The deciding node is suspending its mirror, and may leave. */
  readonly isLeaving?: boolean;
  /** The last `dirty` effect is complete. */
  readonly areLackingDirty: boolean;
  /** Differs from that of each earlier state machine of this mirror. It names the halts. */
  readonly term: string;
  /** How long a leg stays out that only some nodes reach. */
  readonly graceMs: number;
  /** Monotonic. */
  readonly nowMs: number;
  /** Since 1970. */
  readonly seconds: number;
}

/** Why some node would not follow a directive, or null. */
export function foreignOf({ nodes, reports }: Situation): string | null {
  for (const { nodeId, isAbsent } of nodes) {
    const report = reports.get(nodeId);
    if (report?.foreign != null) return `the table of node ${nodeId} ${report.foreign}`;
    if (report === undefined && !isAbsent)
      return `clusterd of node ${nodeId} is older, or is configured not to reload tables`;
  }
  return null;
}

/** Why no change of legs can begin, or null. None does before `notBeforeMs`, which a failed halt has set. */
export function blockerOf(now: Situation, notBeforeMs: number): Directive['obstacle'] {
  const lasting = now.record.hasFailed ? 'the log device has failed' : foreignOf(now);
  if (lasting !== null) return { why: lasting, isLasting: true };
  const passing = (why: string) => ({ why, isLasting: false });
  if (now.unfenced.length > 0) return passing(`node ${now.unfenced[0]} is not fenced`);
  const absent = now.nodes.find(({ isAbsent }) => isAbsent)?.nodeId ?? now.unknownNodes?.[0];
  if (absent !== undefined) return passing(`clusterd of node ${absent} does not take part`);
  return now.nowMs < notBeforeMs ? passing('a node did not suspend its mirror in time') : null;
}

/** The labelled legs that have lost their copy of the log, or have not taken it. */
export const withoutLogOf = ({ used }: MirrorLegs, { holders }: RecordFacts): string[] =>
  used.flatMap(({ id }) => (holders?.includes(id) === false ? id : []));
