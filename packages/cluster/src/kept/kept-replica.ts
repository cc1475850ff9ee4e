import type { RegionBitmap } from '@dmlog/bitmap';
import type { LogMemory, Section } from '@dmlog/log';
import { bodyBytes, KeptState, readRecord } from '@dmlog/log/internal';
import type { History } from '../membership/history.js';
import { StateCopy } from './state-copy.js';

/** The state of this node's mirror. */
export type MirrorState = 'suspended' | 'resuming' | 'live' | 'suspending';

/** What this node's kernel recovers, as far as the next process has to know. */
export interface RecoveryToKeep {
  /** The region that the kernel is recovering; −1: none. */
  readonly handedOut: number;
  /** Regions that the kernel has recovered, and the group does not know of yet. */
  readonly recovered: ReadonlySet<number>;
  /** Changes with {@link recovered}. */
  readonly revision: number;
}

/** The bitmaps of a replica, in the order in which they lie in memory. */
const SECTION = { held: 0, young: 1, old: 2, recovered: 3, clearsYoung: 4, clearsOld: 5 } as const;

/** Values of the record. What an older daemon did not know of is 0 there. */
const AT = {
  mirror: 0,
  handedOut: 1,
  flushFailed: 2,
  stopped: 3,
  legsFailed: 4,
  flushUnconfirmed: 5,
} as const;
const Mirror = { SUSPENDED: 0, LIVE: 1, SUSPENDING: 2 } as const;
/**
 * The state of the mirror as it is saved for the next process. An unanswered RESUME is repeated, so that
 * "resuming" need not be kept.
 */
const KEPT_AS: Readonly<Record<MirrorState, number>> = {
  suspended: Mirror.SUSPENDED,
  resuming: Mirror.SUSPENDED,
  live: Mirror.LIVE,
  suspending: Mirror.SUSPENDING,
};
const NONE = 0xffff_ffff;

function sectionsOf(regionCount: number): Section[] {
  const section = { bits: regionCount, searchZeros: false, searchOnes: true };
  return Object.values(SECTION).map(() => section);
}

/** Bytes of the memory's body for a log of so many regions. */
export function keptReplicaBytes(regionCount: number): number {
  return bodyBytes(sectionsOf(regionCount)) + StateCopy.bytes(regionCount);
}

/**
 * A replica's runtime state, in memory that outlives the process. It holds what the kernel may be writing or
 * recovering and which answers it got, all changed in place, and a copy of the shared state. A daemon that
 * finds it continues as if it had only been out of the group.
 */
export class KeptReplica {
  /** Regions that this node's kernel may be writing, and its lazy clears. */
  readonly held: RegionBitmap;
  readonly young: RegionBitmap;
  readonly old: RegionBitmap;
  /** Clears that the writer of the image may not have written: see `ImageWriter`. */
  readonly clearsYoung: RegionBitmap;
  readonly clearsOld: RegionBitmap;
  /**
   * When the previous process died, the mirror was live, or the group had not yet received the end of its
   * suspend.
   */
  readonly wasLive: boolean;
  readonly wasSuspending: boolean;
  /** A FLUSH of the mirror's table had been answered with an error. */
  readonly flushFailed: boolean;
  /** A flush of the legs had failed since its table was resumed: see `LostWrites`. */
  readonly legsFailed: boolean;
  /** The kernel had stopped recovery, to suspend the mirror (PRESUSPEND). */
  readonly hadStopped: boolean;
  /** The region that the kernel was recovering then; −1 for none. */
  readonly handedOut: number;
  /** The shared state at that time; null where there was none yet. */
  readonly history: History | null;
  readonly copy: StateCopy;
  readonly #recovered: RegionBitmap;
  /** The recovery's revision when `#recovered` last matched it. */
  #recoveredRevision = -1;
  readonly #kept: KeptState;

  private constructor(kept: KeptState, copy: StateCopy, history: History | null) {
    this.#kept = kept;
    this.copy = copy;
    this.history = history;
    const [mirror, handedOut] = [kept.values[AT.mirror], kept.values[AT.handedOut] as number];
    this.wasSuspending = history !== null && mirror === Mirror.SUSPENDING;
    this.wasLive = this.wasSuspending || (history !== null && mirror === Mirror.LIVE);
    this.handedOut = this.wasLive && handedOut !== NONE ? handedOut : -1;
    this.flushFailed = history !== null && kept.values[AT.flushFailed] === 1;
    this.legsFailed = history !== null && kept.values[AT.legsFailed] === 1;
    this.hadStopped = this.wasLive && kept.values[AT.stopped] === 1;
    this.held = kept.bitmap(SECTION.held);
    // A damaged generation might release a region that is still being written. So it is discarded, and its
    // regions stay held.
    const orEmpty = (index: number) => kept.bitmap(index, history !== null && !kept.isWhole(index));
    [this.young, this.old] = [orEmpty(SECTION.young), orEmpty(SECTION.old)];
    this.#recovered = orEmpty(SECTION.recovered);
    [this.clearsYoung, this.clearsOld] = [orEmpty(SECTION.clearsYoung), orEmpty(SECTION.clearsOld)];
  }

  /** Begins in memory that is all zero, and has the length that {@link keptReplicaBytes} gives. */
  static fresh(memory: LogMemory, regionCount: number): KeptReplica {
    const kept = new KeptState(memory, sectionsOf(regionCount));
    kept.sealAfresh();
    const replica = new KeptReplica(kept, copyIn(memory, regionCount), null);
    kept.values[AT.handedOut] = NONE;
    kept.commit();
    return replica;
  }

  /** Takes over the memory of an earlier process, or returns why it cannot be trusted. */
  static found(memory: LogMemory, regionCount: number): KeptReplica | string {
    if (memory.body.byteLength < keptReplicaBytes(regionCount)) return 'it is cut';
    if (readRecord(memory.control) === null) return 'the record of its mirror is damaged';
    const kept = new KeptState(memory, sectionsOf(regionCount));
    if (!kept.isWhole(SECTION.held)) return 'the record of what the kernel may be writing is damaged';
    const copy = copyIn(memory, regionCount);
    const history = copy.load();
    // A table that was loaded and never resumed has no state yet. A table that was suspended to make room for
    // another length has no state any more. Both count as found (`ReplicaHost.setHasSuccessor`).
    const isNew = copy.isEmpty && kept.values[AT.mirror] === Mirror.SUSPENDED;
    if (history === null && !isNew) return 'there is no whole copy of the shared state';
    return new KeptReplica(kept, copy, history);
  }

  /** A flush of the legs was begun, and no process has received its result. The daemon sets this. */
  get isFlushUnconfirmed(): boolean {
    return this.#kept.values[AT.flushUnconfirmed] === 1;
  }

  set isFlushUnconfirmed(isUnconfirmed: boolean) {
    this.#kept.values[AT.flushUnconfirmed] = Number(isUnconfirmed);
    this.#kept.commit();
  }

  /** Regions that the kernel had recovered, and that may not have been announced to the group. */
  recovered(): number[] {
    const regions: number[] = [];
    for (let r = this.#recovered.nextOne(0); r >= 0; r = this.#recovered.nextOne(r + 1)) regions.push(r);
    return regions;
  }

  /** Records the values that are not in the bitmaps. It is cheap if none has changed. */
  record(
    mirrorState: MirrorState,
    flushFailed: boolean,
    hasStopped: boolean,
    recovery: RecoveryToKeep,
    legsFailed = false,
  ): void {
    const { values } = this.#kept;
    const mirror = KEPT_AS[mirrorState];
    const handedOut = recovery.handedOut < 0 ? NONE : recovery.handedOut;
    const failed = Number(flushFailed);
    const legs = Number(legsFailed);
    const stopped = Number(hasStopped);
    if (
      values[AT.mirror] !== mirror ||
      values[AT.handedOut] !== handedOut ||
      values[AT.flushFailed] !== failed ||
      values[AT.legsFailed] !== legs ||
      values[AT.stopped] !== stopped
    ) {
      values[AT.mirror] = mirror;
      values[AT.handedOut] = handedOut;
      values[AT.flushFailed] = failed;
      values[AT.legsFailed] = legs;
      values[AT.stopped] = stopped;
      this.#kept.commit();
    }
    if (recovery.revision !== this.#recoveredRevision) this.#keepRecovered(recovery);
  }

  #keepRecovered(recovery: RecoveryToKeep): void {
    const recovered = this.#recovered;
    this.#recoveredRevision = recovery.revision;
    for (const region of recovery.recovered) recovered.set(region);
    if (recovered.count === recovery.recovered.size) return;
    for (let r = recovered.nextOne(0); r >= 0; r = recovered.nextOne(r + 1)) {
      if (!recovery.recovered.has(r)) recovered.clear(r);
    }
  }

  /** @deprecated Use {@link record}. */
  note(...values: Parameters<KeptReplica['record']>): void {
    this.record(...values);
  }
}

function copyIn(memory: LogMemory, regionCount: number): StateCopy {
  const from = bodyBytes(sectionsOf(regionCount));
  return new StateCopy(memory.body.subarray(from), regionCount);
}
