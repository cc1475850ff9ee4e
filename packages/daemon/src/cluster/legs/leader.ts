import type { Replica, ReplicatedState } from '@dmlog/cluster';
import { doubtLacking, Presence } from '@dmlog/cluster/internal';
import { type FlapState, legFailed, legSeen, NO_FLAPS } from '@dmlog/legs';
import {
  copyOf,
  type Directive,
  dueToDrop,
  isCopying,
  keyOf,
  LEG_PROBE_MS,
  needsLogBack,
  planChange,
  planDrop,
  type Report,
  reachOf,
  recordedOf,
  type SharedLegs,
  sharedOf,
  supportOf,
  withAllCopied,
  withFirstAhead,
  withLegsBack,
} from '@dmlog/legs/internal';
import { isComplete } from '@dmlog/log/internal';
import type { LabelledLegs } from '../../devices/opened-store.js';

/** The mirror stays suspended this long at most for a node that does not suspend it. */
export const HALT_MS_MAX = 60_000;
/** After such a timeout the mirror runs this long before the next attempt. */
const PAUSE_MS = 30_000;

/** What the writer knows at one moment. */
export interface Situation {
  readonly state: ReplicatedState;
  readonly reports: ReadonlyMap<number, Report>;
  /** The group may not have received it yet. */
  readonly ownReport: Report;
  /** The last reports of nodes whose daemons are down. */
  readonly absentReports?: readonly Report[];
  /** Lost nodes that may still read a leg. */
  readonly unfenced: readonly number[];
  /** A region was given up since all were in sync last: kernels may have written it on the first leg alone. */
  readonly isFirstAhead: boolean;
  /** The legs that all nodes have named while the log device fails. They stand in for the record. */
  readonly agreed: SharedLegs | null;
  /** This node has followed a directive with legs. */
  readonly hadLegs: boolean;
  /** Absent: the legs have no labels. */
  readonly labelled?: Pick<LabelledLegs, 'members' | 'unwritten' | 'retryFailed'> | undefined;
  /** Monotonic. */
  readonly nowMs: number;
  /** Since 1970. */
  readonly seconds: number;
}

type Change =
  | { readonly phase: 'halting'; readonly id: string; readonly nodes: number[]; readonly untilMs: number }
  | {
      readonly phase: 'doubting';
      readonly id: string;
      readonly next: SharedLegs;
      readonly isDone: () => boolean;
    }
  | { readonly phase: 'recording'; readonly id: string };

/**
 * Decides on the legs for all nodes, while this node is the writer in one ring (rule: legs change while all
 * stand still). It does no I/O: the replica writes the record. A leader may end at any moment, as the next
 * one starts from the record on the log device.
 */
export class LegLeader {
  readonly ring: number;
  /** The replica has to run a step. The caller resets it. */
  wantsStep = false;
  readonly #replica: Replica;
  readonly #graceMs: number;
  readonly #flaps: Map<string, FlapState>;
  /** Undefined: the image was not read yet. */
  #legs: SharedLegs | null | undefined;
  /** What this leader has last asked the image to record. */
  #toRecord: SharedLegs | null = null;
  #change: Change | null = null;
  #obstacle: Directive['obstacle'] = null;
  #notBeforeMs = 0;
  #retryLogAtMs = 0;
  #halts = 0;

  /** `graceMs`: how long a leg stays out that only some nodes reach. `flaps` outlive the leader. */
  constructor(replica: Replica, graceMs: number, flaps: Map<string, FlapState>) {
    this.ring = replica.member?.ring.seq ?? 0;
    this.#replica = replica;
    this.#graceMs = graceMs;
    this.#flaps = flaps;
  }

  /** The leader has to be called after each step of the replica. */
  get isBusy(): boolean {
    return this.#change !== null || this.#legs === undefined || this.#completedInImage !== null;
  }

  /** The current directive. Null: there is none yet. */
  decide(now: Situation): Directive | null {
    const { image, parameters } = this.#replica;
    const isRecorded = this.#isRecorded;
    if (isRecorded) this.#read(now.nowMs);
    else if (now.agreed !== null) this.#legs ??= now.agreed;
    // A directive without legs lets any table join, so none is given where legs may be recorded.
    else if (image?.deviceStatus === 'D' && !image.outage.isOutdated && !now.hadLegs)
      this.#legs ??= parameters.labelled === true ? (sharedOf(image.record.legs) ?? undefined) : null;
    this.#legs = this.#completedInImage ?? this.#legs;
    const legs = this.#legs;
    if (legs === undefined) return null;
    const off = legs === null ? 'the log device does not name each leg by an identity' : offOf(legs, now);
    if (legs !== null) this.#advance(legs, now, isRecorded);
    const change = this.#change;
    const halt = change && { id: change.id, nodes: change.phase === 'halting' ? change.nodes : [] };
    const missed = parameters.regionCount - (image?.record.untouched?.count ?? parameters.regionCount);
    return { ring: this.ring, legs, off: halt === null ? off : null, halt, obstacle: this.#obstacle, missed };
  }

  /** All regions were in sync on the legs of this key, and those were flushed since. */
  copied(key: string): void {
    const legs = this.#legs;
    if (legs != null && keyOf(legs) === key && this.#change === null && this.#isRecorded)
      this.#record(withAllCopied(legs));
  }

  /**
   * The legs, if the next record calls them complete and the directive does not yet. The device may have it
   * at any moment, also after a failed write. So the nodes receive it first, and write no leg alone.
   */
  get #completedInImage(): SharedLegs | null {
    const legs = this.#legs;
    const { image } = this.#replica;
    if (legs == null || !isCopying(legs) || this.#change !== null || image?.keeper == null) return null;
    const next = image.record.isToChange ? this.#toRecord : sharedOf(image.record.legs);
    return next !== null && keyOf(next) === keyOf(legs) && !isCopying(next) ? next : null;
  }

  get #isRecorded(): boolean {
    const { image } = this.#replica;
    return image?.keeper?.hasRecord === true && !image.record.isToChange;
  }

  /** A write that is under way may still cost a labelled leg its copy of the log. */
  get #mayCommit(): boolean {
    const { image, parameters } = this.#replica;
    return this.#isRecorded && (parameters.labelled !== true || image?.isQuiet === true);
  }

  #read(nowMs: number): void {
    const before = this.#legs;
    this.#legs = sharedOf(this.#replica.image?.record.legs ?? null);
    for (const { identity } of this.#legs?.missing ?? [])
      if (before?.used.some((leg) => leg.identity === identity) === true)
        this.#flaps.set(identity, legFailed(this.#flaps.get(identity) ?? NO_FLAPS, nowMs));
  }

  #advance(recorded: SharedLegs, now: Situation, isRecorded: boolean): void {
    const change = this.#change;
    if (change?.phase === 'doubting') {
      if (!this.#mayCommit || !change.isDone()) return;
      // The write of the doubts may have shown a dead leg, which the change was to rely on.
      const failed = dueToDrop(recorded, [now.ownReport, ...now.reports.values()]);
      const lost = [...failed.map(({ identity }) => identity), ...this.#withoutLog(recorded, now)];
      if (!lost.some((identity) => keyOf(change.next).includes(identity)))
        return this.#commit(change.id, change.next);
    }
    if (change?.phase === 'recording') {
      if (!isRecorded) return;
      this.#change = null;
    }
    const legs = now.isFirstAhead ? withFirstAhead(recorded, now.seconds) : recorded;
    const next = this.#plan(legs, now);
    // A halt does not put this off: kernels write until they have followed it.
    if (isRecorded && legs.used.some((leg, i) => leg !== recorded.used[i])) this.#record(legs);
    if (next === null) this.#change = null;
    else this.#halt(legs, next, now);
  }

  /** The legs to change to, if that can be done now. */
  #plan(legs: SharedLegs, now: Situation): SharedLegs | null {
    const reports = [...now.state.nodes.keys()].flatMap((nodeId) => now.reports.get(nodeId) ?? []);
    const withoutLog = this.#withoutLog(legs, now);
    const drop = planDrop(legs, reports, now.seconds, withoutLog);
    const blocker = this.#findBlocker(now);
    const isDue = drop !== null || dueToDrop(legs, now.absentReports ?? []).length > 0;
    if (typeof drop === 'string') this.#obstacle = { why: drop, isLasting: true };
    else this.#obstacle = isDue || reports.some(({ wish }) => wish !== null) ? blocker : null;
    if (blocker !== null) return null;
    if (needsLogBack(legs, reports, withoutLog)) this.#retryLog(legs, now);
    if (drop !== null && typeof drop !== 'string') return drop;
    const next = requested(legs, reports);
    // Only a leg with a current copy of the log can give one to the others (rule: a copy leaves by an epoch).
    const keepsLog = next?.used.some((leg) => isComplete(leg) && !withoutLog.includes(leg.identity)) === true;
    return keepsLog ? next : this.#planReturn(legs, reports, now.nowMs);
  }

  /**
   * The labelled legs that have lost their copy of the log, or have not taken it. Before this node has read the
   * image as its writer, it may know an earlier epoch.
   */
  #withoutLog({ used }: SharedLegs, { labelled }: Situation): string[] {
    const members = this.#replica.image?.keeper == null ? null : labelled?.members;
    return used.flatMap(({ identity }) => (members?.includes(identity) === false ? identity : []));
  }

  /** The next write gives a copy of the log to each leg that takes it. */
  #retryLog(legs: SharedLegs, { labelled, nowMs }: Situation): void {
    if (nowMs < this.#retryLogAtMs || !this.#mayCommit) return;
    this.#retryLogAtMs = nowMs + LEG_PROBE_MS;
    labelled?.retryFailed?.();
    this.#record(legs);
  }

  #findBlocker(now: Situation): Directive['obstacle'] {
    const lasting = this.#replica.image?.deviceStatus === 'D' ? 'the log device has failed' : foreignOf(now);
    if (lasting !== null) return { why: lasting, isLasting: true };
    const passing = (why: string) => ({ why, isLasting: false });
    if (now.unfenced.length > 0) return passing(`node ${now.unfenced[0]} is not fenced`);
    for (const { nodeId, presence } of now.state.nodes.values())
      if (presence === Presence.ABSENT) return passing(`clusterd of node ${nodeId} does not take part`);
    return now.nowMs < this.#notBeforeMs ? passing('a node did not suspend its mirror in time') : null;
  }

  #planReturn(legs: SharedLegs, reports: readonly Report[], nowMs: number): SharedLegs | null {
    const back = legs.missing.filter((leg) => {
      const support = supportOf(legs, leg, reports);
      const before = this.#flaps.get(leg.identity) ?? NO_FLAPS;
      const { next, verdict } = legSeen(before, support !== 'few', nowMs);
      this.#flaps.set(leg.identity, next);
      return verdict === 'take' && (support === 'all' || nowMs - (next.thereSince ?? nowMs) >= this.#graceMs);
    });
    return back.length === 0 ? null : withLegsBack(legs, back);
  }

  #halt(legs: SharedLegs, next: SharedLegs, now: Situation): void {
    const { state, reports, nowMs } = now;
    const change = this.#change;
    const nodes = [...state.nodes.keys()];
    if (change?.phase !== 'halting' || nodes.some((nodeId) => !change.nodes.includes(nodeId))) {
      const id = `${this.ring}.${state.position}.${++this.#halts}`;
      this.#change = { phase: 'halting', id, nodes, untilMs: nowMs + HALT_MS_MAX };
      return;
    }
    const { id } = change;
    const copy = copyOf(legs, next, [...reports.values()]);
    // A mark would keep its region from being doubted.
    const isQuiesced = [...state.nodes.values()].every(
      ({ nodeId, marks }) => reports.get(nodeId)?.halted === id && (copy === null || marks.count === 0),
    );
    if (isQuiesced && this.#mayCommit) {
      if (copy === null) return this.#commit(id, next);
      const isDone = doubtLacking(this.#replica, copy === 'all', now.labelled?.unwritten());
      this.#change = { phase: 'doubting', id, next, isDone };
      this.wantsStep = true;
    } else if (nowMs >= change.untilMs) {
      this.#change = null;
      this.#notBeforeMs = nowMs + PAUSE_MS;
    }
  }

  #commit(id: string, next: SharedLegs): void {
    this.#change = { phase: 'recording', id };
    this.#record(next);
  }

  #record(legs: SharedLegs): void {
    this.#toRecord = legs;
    this.#replica.image?.record.change(recordedOf(legs));
    this.wantsStep = true;
  }
}

/** The first request that can be met: every node has to reach a leg that is added. */
function requested(legs: SharedLegs, reports: readonly Report[]): SharedLegs | null {
  for (const request of reports.flatMap((report) => report.wish ?? [])) {
    const { add } = request;
    const next = planChange(legs, request);
    if (next === null || typeof next === 'string') continue;
    if (request.first !== undefined && reports.some(({ reorders }) => reorders !== true)) continue;
    if (add === null || reports.every((report) => reachOf(report, legs, add) === true)) return next;
  }
  return null;
}

/** Why some node would not follow a directive. */
function foreignOf({ state, reports }: Situation): string | null {
  for (const { nodeId, presence } of state.nodes.values()) {
    const report = reports.get(nodeId);
    if (report?.foreign != null) return `the table of node ${nodeId} ${report.foreign}`;
    if (report === undefined && presence !== Presence.ABSENT)
      return `clusterd of node ${nodeId} is older, or is configured not to exchange tables`;
  }
  return null;
}

const offOf = (legs: SharedLegs, now: Situation): string | null =>
  legs.missing.length === 0 ? foreignOf(now) : null;
