import type { Replica, ReplicatedState } from '@dmlog/cluster';
import { doubtLacking, Presence } from '@dmlog/cluster/internal';
import {
  completedLegs,
  type Directive,
  directiveOf,
  failureCountsOf,
  isCopying,
  type MirrorLegs,
  type RecordFacts,
  recordedOf,
  type Situation,
  sharedOf,
} from '@dmlog/legs/internal';
import type { LabelledLegs } from '../../devices/opened-store.js';
import type { LegMachine, LogEffect } from '../../failover/leg-machine.js';

/** What the writer knows, besides what its replica shows. */
export interface GroupFacts
  extends Omit<Situation, 'record' | 'nodes' | 'areLackingDirty' | 'term' | 'graceMs'> {
  readonly state: ReplicatedState;
  /** The legs that all nodes have named while the log device fails. They stand in for the record. */
  readonly agreed: MirrorLegs | null;
  /** This node has followed a directive with legs. */
  readonly hadLegs: boolean;
}

interface LegLeaderInit {
  /** The leader restarts it. */
  readonly machine: LegMachine;
  readonly replica: Replica;
  /** Absent: the legs have no labels. */
  readonly labelled?: Pick<LabelledLegs, 'members' | 'unwritten' | 'retryFailed'> | undefined;
  /** See `Situation`. */
  readonly graceMs: number;
}

/**
 * Connects the state machine of legs with all nodes' reports and the replica, while this node is the writer in one
 * ring (rule: suspend everywhere before changing legs).
 */
export class LegLeader {
  readonly ring: number;
  /** The replica has to run a step. The caller resets it. */
  wantsStep = false;
  readonly #init: LegLeaderInit;
  /** Whether the last `dirty` effect is complete. */
  #areLackingDirty = (): boolean => false;

  constructor(init: LegLeaderInit) {
    this.ring = init.replica.member?.ring.seq ?? 0;
    this.#init = init;
    init.machine.restart();
  }

  /** The leader has to be called after each step of the replica. */
  get isBusy(): boolean {
    const { change, legs, isTentative } = this.#init.machine.state;
    if (change !== null || legs === undefined || isTentative) return true;
    return legs !== null && isCopying(legs) && completedLegs(this.#init.machine.state, this.#record) !== null;
  }

  /** The current directive. Null: there is none yet. */
  decide(facts: GroupFacts): Directive | null {
    const now = this.#situationOf(facts);
    this.#recordLegChanges(this.#init.machine.step(now));
    const directive = directiveOf(this.#init.machine.state, now);
    const { image, parameters } = this.#init.replica;
    const missed = parameters.regionCount - (image?.record.untouched?.count ?? parameters.regionCount);
    const failures = failureCountsOf(this.#init.machine.state, now.nowMs);
    return directive && { ring: this.ring, ...directive, missed, failures };
  }

  /** See `stepCopied`. */
  copied(key: string): void {
    this.#recordLegChanges(this.#init.machine.copied(key, this.#record));
  }

  #situationOf({ state, agreed, hadLegs, ...facts }: GroupFacts): Situation {
    const { replica, labelled, graceMs } = this.#init;
    const record = this.#record;
    const nodes = [...state.nodes.values()].map(({ nodeId, presence, marks }) => ({
      nodeId,
      isAbsent: presence === Presence.ABSENT,
      hasMarks: marks.count > 0,
    }));
    // A directive without legs lets any table in use go on, so none is given where legs may be recorded.
    const isLost = record.hasFailed && replica.image?.outage.isOutdated === false && !hadLegs;
    const lastKnown = replica.parameters.labelled === true ? (record.legs ?? undefined) : null;
    // Before this node has read the image as its writer, it may know an earlier epoch.
    const holders = replica.image?.buffer == null ? null : labelled?.members;
    const isDirtying =
      this.#init.machine.state.change?.phase === 'dirtying' && record.state === 'durable' && record.isQuiet;
    return {
      ...facts,
      record: { ...record, substitute: agreed ?? (isLost ? lastKnown : undefined), holders },
      nodes,
      areLackingDirty: isDirtying && this.#areLackingDirty(),
      term: `${this.ring}.${state.position}`,
      graceMs,
      isLeaving: replica.mirror === 'suspending',
    };
  }

  get #record(): RecordFacts {
    const { image, parameters } = this.#init.replica;
    return {
      legs: sharedOf(image?.record.legs ?? null),
      state: recordStateOf(image),
      isQuiet: parameters.labelled !== true || image?.isQuiet === true,
      hasFailed: image?.deviceStatus === 'D',
    };
  }

  /** A leg is dropped, or added, when its `record` effect reaches the log device. */
  #recordLegChanges(effects: readonly LogEffect[]): void {
    const { replica, labelled } = this.#init;
    for (const effect of effects) {
      if (effect.kind === 'record') replica.image?.record.change(recordedOf(effect.legs));
      else if (effect.kind === 'dirty')
        this.#areLackingDirty = doubtLacking(
          replica,
          effect.regions === 'all',
          labelled?.unwritten(replica.parameters.regionCount),
        );
      else labelled?.retryFailed?.();
      this.wantsStep = true;
    }
  }
}

function recordStateOf(image: Replica['image']): RecordFacts['state'] {
  if (image?.buffer == null) return 'unread';
  if (image.record.isToChange) return 'to-change';
  return image.buffer.hasRecord ? 'durable' : 'writing';
}
