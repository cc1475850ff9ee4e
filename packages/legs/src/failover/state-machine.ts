/**
 * Decides when the legs of a mirror change, and to which: for a cluster, and for one machine as a group of one
 * (docs/internals/failover.md). Pure.
 *
 * A change has up to three phases:
 * 1. `halting`: each node stops using the legs as they are, and tests those that are to stay;
 * 2. `dirtying`: what an added leg lacks becomes dirty;
 * 3. `recording`: the next legs go on record. Then each node gives its mirror a table with them.
 *
 * The growth of a clustered mirror has only the first phase. The nodes then leave this log for a longer one.
 *
 * The state may be lost at any moment, because the next one starts from the record.
 */

import { isComplete } from '@dmlog/log/internal';
import { inReadOrder } from '../read-order.js';
import {
  type FlapState,
  LEG_PROBE_MS,
  legFailed,
  legSeen,
  NO_FLAPS,
  recentFailures,
  steadyMsAfter,
  withFailureCount,
} from './flap-backoff.js';
import { requestedSectors, whyNotGrow } from './growth.js';
import {
  copyOf,
  dueToDrop,
  isSourceDisputed,
  isSourceUntested,
  needsLogBack,
  planDrop,
  planRequested,
  supportOf,
} from './leg-changes.js';
import {
  has,
  idsOf,
  isCopying,
  keyOf,
  type Leg,
  type MirrorLegs,
  withAllCopied,
  withFirstAhead,
  withLegsBack,
} from './legs.js';
import type { Directive, HaltGrowth, Report } from './reports.js';
import { blockerOf, foreignOf, type RecordFacts, type Situation, withoutLogOf } from './situation.js';

/** The mirror stays suspended this long at most for a node that does not suspend it. */
export const HALT_MS_MAX = 60_000;
/** After such a timeout the mirror runs this long before the next attempt. */
export const PAUSE_MS = 30_000;

type Change = { readonly id: string; readonly next: MirrorLegs } & (
  | {
      readonly phase: 'halting';
      readonly nodes: number[];
      readonly untilMs: number;
      readonly isRepeat: boolean;
      readonly growth?: HaltGrowth | undefined;
    }
  | { readonly phase: 'dirtying' | 'recording' }
);

export interface LegState {
  /** The legs that all tables must have. Null: some leg has no identity. Undefined: the record was not read yet. */
  readonly legs: MirrorLegs | null | undefined;
  /** {@link legs} calls rebuilt legs complete, and the record on stable media may not. See {@link completedLegs}. */
  readonly isTentative: boolean;
  /** {@link legs} has come from the record, and not from its substitute. */
  readonly hasRead: boolean;
  /** The legs of the last `record` effect. */
  readonly toRecord: MirrorLegs | null;
  readonly change: Change | null;
  readonly obstacle: Directive['obstacle'];
  /** By the leg's id. */
  readonly flaps: ReadonlyMap<string, FlapState>;
  readonly halts: number;
  readonly haltNotBeforeMs: number;
  readonly retryLogAtMs: number;
}

/** Effects are performed in their order. */
export type LegEffect =
  /** Put these legs on record. */
  | { readonly kind: 'record'; readonly legs: MirrorLegs }
  /** Make durably dirty what an added leg lacks. */
  | { readonly kind: 'dirty'; readonly regions: 'all' | 'missed' }
  /** Have the next write give a copy of the log to each leg that takes it. */
  | { readonly kind: 'retry-log' }
  /** Tell the operator that this leg is present again, and stays out for its failures. `waitMs`: see `steadyMsAfter`. */
  | {
      readonly kind: 'flapping';
      readonly leg: Leg;
      readonly failures: number;
      readonly waitMs: number | null;
    };

export interface LegStep {
  readonly state: LegState;
  readonly effects: readonly LegEffect[];
}

/** A step in the making. */
type Draft = { -readonly [Field in keyof LegState]: LegState[Field] } & { readonly effects: LegEffect[] };

const stepOf = ({ effects, ...state }: Draft): LegStep => ({ state, effects });

/** `flaps`: those of an earlier state. Nothing else outlives it. */
export const newLegState = (flaps: LegState['flaps'] = new Map()): LegState => ({
  legs: undefined,
  isTentative: false,
  hasRead: false,
  toRecord: null,
  change: null,
  obstacle: null,
  flaps,
  halts: 0,
  haltNotBeforeMs: 0,
  retryLogAtMs: 0,
});

/** Call it whenever the situation has changed, and each second while a leg is missing or a change under way. */
export function stepLegs(state: LegState, now: Situation): LegStep {
  const draft: Draft = { ...state, effects: [] };
  readRecord(draft, now);
  if (draft.legs != null) advance(draft, draft.legs, now);
  return stepOf(draft);
}

/** All regions were in sync on the legs of this key, and those were flushed since. */
export function stepCopied(state: LegState, key: string, record: RecordFacts): LegStep {
  const draft: Draft = { ...state, effects: [] };
  const { legs, change } = state;
  if (legs != null && keyOf(legs) === key && change === null && record.state === 'durable')
    putOnRecord(draft, withAllCopied(legs));
  return stepOf(draft);
}

/** What the nodes have to do. Null: that is not known yet. */
export function directiveOf(
  { legs, isTentative, hasRead, change, obstacle }: LegState,
  now: Situation,
): Pick<Directive, 'legs' | 'isTentative' | 'isUnread' | 'off' | 'halt' | 'obstacle'> | null {
  if (legs === undefined) return null;
  // A leaving writer cannot record the legs of a new log. So a starting node waits until it has left.
  if (legs === null && now.isLeaving === true && !now.record.hasFailed) return null;
  const { nodes = [], growth } = change?.phase === 'halting' ? change : {};
  const halt = change && { id: change.id, nodes, growth };
  const directive = { legs, off: null, halt, obstacle, ...(isTentative && { isTentative }) };
  if (halt !== null || (legs !== null && legs.missing.length > 0)) return directive;
  if (legs === null && !hasRead) return { ...directive, off: 'the log device has failed', isUnread: true };
  const off = legs === null ? 'the log device does not name each leg by an identity' : foreignOf(now);
  return { ...directive, off };
}

/** By the leg's id. Legs without a recent failure are left out. */
export type FailureCounts = NonNullable<Directive['failures']>;

export function failureCountsOf({ flaps }: LegState, nowMs: number): FailureCounts {
  const counts = [...flaps].map(([id, flap]) => [id, recentFailures(flap, nowMs).length] as const);
  return Object.fromEntries(counts.filter(([, count]) => count > 0));
}

/** The state with which a node would follow the writer that has these counts. */
export function inheritFailures({ flaps }: LegState, counts: FailureCounts, nowMs: number): LegState {
  const inherited = Object.entries(counts).map(
    ([id, count]) => [id, withFailureCount(flaps.get(id) ?? NO_FLAPS, count, nowMs)] as const,
  );
  return newLegState(new Map(inherited));
}

/**
 * The legs, if the next record calls them complete and the directive does not yet. The device may have it at any
 * moment, also after a failed write. So the nodes receive it first, and write no leg alone.
 */
export function completedLegs({ legs, change, toRecord }: LegState, record: RecordFacts): MirrorLegs | null {
  if (legs == null || !isCopying(legs) || change !== null || record.state === 'unread') return null;
  const next = record.state === 'to-change' ? toRecord : record.legs;
  return next !== null && keyOf(next) === keyOf(legs) && !isCopying(next) ? next : null;
}

function readRecord(draft: Draft, { record, nowMs }: Situation): void {
  if (record.state === 'durable') {
    for (const { id } of record.legs?.missing ?? [])
      if (has(draft.legs?.used ?? [], id)) setFlaps(draft, id, legFailed(flapsOf(draft, id), nowMs));
    draft.legs = record.legs;
    draft.hasRead = true;
  } else if (record.substitute !== undefined) draft.legs ??= record.substitute;
  const completed = completedLegs(draft, record);
  draft.legs = completed ?? draft.legs;
  draft.isTentative = record.state !== 'durable' && (draft.isTentative || completed !== null);
}

function advance(draft: Draft, recorded: MirrorLegs, now: Situation): void {
  const { change } = draft;
  const isDurable = now.record.state === 'durable';
  if (change?.phase === 'dirtying') {
    if (!mayCommit(draft, now) || !now.areLackingDirty) return;
    // That write may have shown a dead leg, which the change was to rely on. If no other leg can take its place,
    // the next plan would be this change again. Where reports disagree, their order decides that.
    const reports = [now.ownReport, ...now.reports.values()];
    const isBlocked = [reports, reportsByNode(now)].some(
      (some) => typeof planDrop(recorded, some, now.seconds) === 'string',
    );
    const failed = isBlocked ? [] : dueToDrop(recorded, reports);
    const lost = [...idsOf(failed), ...withoutLogOf(recorded, now.record)];
    if (!lost.some((id) => has(change.next.used, id))) return commit(draft, change);
  }
  if (change?.phase === 'recording') {
    if (!isDurable) return;
    draft.change = null;
  }
  const legs = now.isFirstAhead ? withFirstAhead(recorded, now.seconds) : recorded;
  const next = plan(draft, legs, now);
  // A halt does not put this off: kernels write until they have followed it.
  if (isDurable && legs !== recorded) putOnRecord(draft, legs);
  const sectors = next === null ? planGrowth(draft, legs, now) : undefined;
  if (next === null && sectors === undefined) draft.change = null;
  else halt(draft, legs, next ?? legs, now, sectors);
}

const reportsByNode = ({ nodes, reports }: Situation): Report[] =>
  nodes.flatMap(({ nodeId }) => reports.get(nodeId) ?? []);

/** The length to grow to, if that can be done now. */
function planGrowth(draft: Draft, legs: MirrorLegs, now: Situation): number | undefined {
  const sectors = requestedSectors(now.reports.values());
  if (sectors === 0) return undefined;
  draft.obstacle ??= blockerOf(now, draft.haltNotBeforeMs);
  return draft.obstacle === null && whyNotGrow(sectors, legs, now) === null ? sectors : undefined;
}

/** The legs to change to, if that can be done now. A drop comes before a request, and that before a return. */
function plan(draft: Draft, legs: MirrorLegs, now: Situation): MirrorLegs | null {
  const reports = reportsByNode(now);
  const withoutLog = withoutLogOf(legs, now.record);
  const drop = planDrop(legs, reports, now.seconds, withoutLog);
  const blocker = blockerOf(now, draft.haltNotBeforeMs);
  const isDue = drop !== null || dueToDrop(legs, now.absentReports).length > 0;
  if (typeof drop === 'string') draft.obstacle = { why: drop, isLasting: true };
  else draft.obstacle = isDue || reports.some(({ wish }) => wish !== null) ? blocker : null;
  if (blocker !== null) return null;
  if (needsLogBack(legs, reports, withoutLog)) retryLog(draft, legs, now);
  if (drop !== null && typeof drop !== 'string') return drop;
  const next = planRequested(legs, reports);
  // Only a leg with a current copy of the log can give one to the others (rule: dropping a copy starts an epoch).
  const keepsLog = next?.used.some((leg) => isComplete(leg) && !withoutLog.includes(leg.id)) === true;
  return keepsLog ? next : planReturn(draft, legs, reports, now);
}

function planReturn(
  draft: Draft,
  legs: MirrorLegs,
  reports: readonly Report[],
  { nowMs, graceMs }: Situation,
): MirrorLegs | null {
  const back = legs.missing.filter((leg) => {
    const support = supportOf(legs, leg, reports);
    const before = flapsOf(draft, leg.id);
    const { next, verdict } = legSeen(before, support !== 'few', nowMs);
    setFlaps(draft, leg.id, next);
    const failures = recentFailures(next, nowMs).length;
    if (verdict !== 'take' && before.thereSince === null && next.thereSince !== null)
      draft.effects.push({ kind: 'flapping', leg, failures, waitMs: steadyMsAfter(failures) });
    return verdict === 'take' && (support === 'all' || nowMs - (next.thereSince ?? nowMs) >= graceMs);
  });
  return back.length === 0 ? null : withLegsBack(legs, back);
}

function halt(draft: Draft, legs: MirrorLegs, next: MirrorLegs, now: Situation, sectors?: number): void {
  const { reports, nowMs } = now;
  const { change } = draft;
  const nodes = now.nodes.map(({ nodeId }) => nodeId);
  const growth = sectors === undefined ? undefined : { sectors, isGranted: false };
  const begin = (isRepeat: boolean): void => {
    const id = `${now.term}.${++draft.halts}`;
    draft.change = { phase: 'halting', id, next, nodes, untilMs: nowMs + HALT_MS_MAX, isRepeat, growth };
  };
  if (change?.phase !== 'halting' || nodes.some((nodeId) => !change.nodes.includes(nodeId)))
    return begin(false);
  // The nodes rely on the legs staying as they are during the halt of a growth.
  if (change.growth?.sectors !== sectors) return begin(false);
  // The nodes have not tested a leg that they expected to be dropped.
  if (next.used[0]?.id !== change.next.used[0]?.id && isSourceUntested(legs, next, [...reports.values()]))
    return begin(false);
  const { id } = change;
  const regions = copyOf(legs, next, [...reports.values()]);
  // A mark would keep its region from being doubted.
  const isQuiesced = now.nodes.every(
    ({ nodeId, hasMarks }) => reports.get(nodeId)?.halted === id && (regions === null || !hasMarks),
  );
  // The leg may have died between two nodes' tests. If it passes again, only a path has failed.
  if (isQuiesced && !change.isRepeat && isSourceDisputed(legs, next, [...reports.values()]))
    return begin(true);
  const isReady = isQuiesced && mayCommit(draft, now);
  if (isReady && sectors === undefined) {
    if (regions === null) return commit(draft, { id, next });
    draft.effects.push({ kind: 'dirty', regions });
    // Rule: stale legs are read last.
    const used = inReadOrder(next.used, ({ identity }) => identity, isComplete);
    draft.change = { phase: 'dirtying', id, next: { ...next, used } };
  } else if (nowMs >= change.untilMs) {
    draft.change = null;
    draft.haltNotBeforeMs = nowMs + PAUSE_MS;
  } else draft.change = { ...change, next, growth: growth && { ...growth, isGranted: isReady } };
}

function retryLog(draft: Draft, legs: MirrorLegs, now: Situation): void {
  if (now.nowMs < draft.retryLogAtMs || !mayCommit(draft, now)) return;
  draft.retryLogAtMs = now.nowMs + LEG_PROBE_MS;
  draft.effects.push({ kind: 'retry-log' });
  putOnRecord(draft, legs);
}

/** No write of the record is under way, and this step has asked for none. */
const mayCommit = ({ effects }: Draft, { record }: Situation): boolean =>
  record.state === 'durable' && record.isQuiet && !effects.some(({ kind }) => kind === 'record');

function commit(draft: Draft, { id, next }: Pick<Change, 'id' | 'next'>): void {
  draft.change = { phase: 'recording', id, next };
  putOnRecord(draft, next);
}

function putOnRecord(draft: Draft, legs: MirrorLegs): void {
  draft.toRecord = legs;
  draft.effects.push({ kind: 'record', legs });
}

const flapsOf = ({ flaps }: Draft, id: string): FlapState => flaps.get(id) ?? NO_FLAPS;

function setFlaps(draft: Draft, id: string, flaps: FlapState): void {
  draft.flaps = new Map(draft.flaps).set(id, flaps);
}
