/** A node's half of the state machine of legs: what it does next, so that its table follows the directive. Pure. */

import { dueToDrop } from '../failover/leg-changes.js';
import { canSpare, keyOf, type Leg, type MirrorLegs } from '../failover/legs.js';
import { type Directive, haveSuspended, type Report } from '../failover/reports.js';
import { awaitsChecks, uncheckedJoins } from './join-check.js';

/** What a node knows of its own table. */
export interface NodeView {
  readonly nodeId: number;
  /** `other`: the table is loaded, or on its way to a suspend, or suspended. */
  readonly mirror: 'resuming' | 'live' | 'other';
  /** The table was in use before this log. */
  readonly isReturning: boolean;
  readonly isLabelled: boolean;
  readonly report: Report;
  /** The key of the legs that the table was last found, or made, to have. Null: it was never compared. */
  readonly followed: string | null;
  /** The key of the legs under which a RESUME may be answered. */
  readonly admitted: string | null;
  /** clusterd has suspended the mirror, and has to resume it. */
  readonly isHalted: boolean;
  /** The device is being removed. */
  readonly isRefused: boolean;
  /** This process has checked the live table. */
  readonly isSeen: boolean;
  /** A leg may have failed. */
  readonly isSuspect: boolean;
  /** The live table holds a device that is gone. */
  readonly hasPulled: boolean;
  /** The pause after a failed attempt is over. */
  readonly mayRetry: boolean;
  /** Another node has no daemon to check its legs, and may have writes in their caches. */
  readonly hasSilentWriter: boolean;
  /** The reports of the other nodes that a halt waits for. Undefined: that node has sent none. */
  readonly peerReports: readonly (Report | undefined)[];
}

export type NodeTask =
  /** Compare a table that this daemon has not made with the directive. */
  | { readonly kind: 'check' }
  /** Let a table begin, or refuse it. `toDrop`: failed legs that the group cannot drop. */
  | { readonly kind: 'admit'; readonly toDrop: Leg[] }
  /** The steps of a halt. A mirror that has not started is quiescent already, and only reports that. */
  | { readonly kind: 'suspend' | 'report-suspended' | 'test-survivors'; readonly haltId: string }
  /** Load a table with the directive's legs, and end the halt. */
  | { readonly kind: 'load' }
  /** Find the legs that have failed, for this node or for a joining one. */
  | { readonly kind: 'diagnose' | 'diagnose-for-joins' }
  /** Reload once a pulled leg is back that cannot be spared. */
  | { readonly kind: 'replug' };

type StateFacts = Pick<NodeView, 'isReturning' | 'isLabelled' | 'followed' | 'admitted'>;

/** A table is in use, and nothing is known of its legs. The group may have changed them since. */
export const hasLostState = ({ isReturning, followed, admitted }: StateFacts): boolean =>
  isReturning && (followed ?? admitted) === null;

/** Such a table waits for its check, unless its legs are bare and left to the operator. */
export const holdsReconnect = (node: StateFacts, directive: Directive | null): boolean =>
  hasLostState(node) && (directive?.off == null || node.isLabelled);

/**
 * Null: there is nothing to do.
 *
 * @param reports those of all nodes.
 */
export function nextNodeTask(
  node: NodeView,
  directive: Directive,
  legs: MirrorLegs,
  reports: readonly Report[],
): NodeTask | null {
  const { report, followed, mayRetry } = node;
  if (node.isRefused) return null;
  if (holdsReconnect(node, directive)) return { kind: 'check' };
  if (node.mirror === 'resuming') return nextInResume(node, directive, legs, reports);
  if (directive.halt !== null) return nextInHalt(node, directive.halt.id);
  if (node.isHalted || (followed !== null && followed !== keyOf(legs)))
    return mayRetry ? { kind: 'load' } : null;
  if (node.mirror !== 'live') return null;
  if (!node.isSeen) return { kind: 'check' };
  if (uncheckedJoins(report, reports).length > 0) return { kind: 'diagnose-for-joins' };
  // After a failure the halt is on its way, and checks the legs again.
  if (directive.off !== null || (report.failed.length > 0 && directive.obstacle === null)) return null;
  if (node.isSuspect) return { kind: 'diagnose' };
  const needsPulled = node.hasPulled && !canSpare(legs, report.failed);
  return needsPulled && mayRetry ? { kind: 'replug' } : null;
}

function nextInHalt({ report, peerReports }: NodeView, haltId: string): NodeTask | null {
  if (report.halted === haltId) return null;
  if (report.suspended !== haltId) return { kind: 'suspend', haltId };
  return haveSuspended(peerReports, haltId) ? { kind: 'test-survivors', haltId } : null;
}

function nextInResume(
  node: NodeView,
  { halt, off, obstacle }: Directive,
  legs: MirrorLegs,
  reports: readonly Report[],
): NodeTask | null {
  const { report } = node;
  if (node.isReturning || off !== null || node.admitted === keyOf(legs)) return null;
  // The legs do not change before each node that the writer waits for has halted.
  const isAwaited = halt?.nodes.includes(node.nodeId) && report.halted !== halt.id;
  if (halt !== null && !isAwaited) return null;
  const toDrop = dueToDrop(legs, reports);
  const isUnchecked = awaitsChecks(report, reports) || (report.joins != null && node.hasSilentWriter);
  // The writer may know of a failure that was reported before this node joined.
  const isChangeDue = isUnchecked || toDrop.length > 0 || obstacle?.isLasting === false;
  if (node.followed !== null || !isChangeDue) return { kind: 'admit', toDrop: [] };
  // A failed leg may work for a new mirror, and lack data. An operator's change of legs may end that obstacle.
  if (halt === null) return obstacle?.isLasting === true && !isUnchecked ? { kind: 'admit', toDrop } : null;
  // This node may be the only one left to test the legs.
  return report.suspended === halt.id
    ? nextInHalt(node, halt.id)
    : { kind: 'report-suspended', haltId: halt.id };
}
