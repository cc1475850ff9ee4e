import type { LegPlace, Range } from '@dmlog/block-device/internal';
import type { ClusterStatus, LogStatus } from '@dmlog/control';
import type { DirtyLog, Effects, LogName, LogParameters, RecordedLeg, RecordedLegs } from '@dmlog/log';
import type { RegionRuns, SavedLegs } from '@dmlog/log/internal';
import type { FrameView } from '@dmlog/protocol';
import type { MapperDevice } from '../devices/mapper-control.js';
import type { LateValues } from './late-values.js';

/** Where a log's late replies go. */
export type LateReply = (seq: number, port: number, errno: number) => void;

/** How a table answers a request after the datagram was served. */
export interface LateAnswers {
  readonly reply: LateReply;
  readonly replyCount: LateValues;
  /** Whether this process may still do anything for the log. */
  readonly isServed: () => boolean;
  /** Runs `run` now, or after a hand-over that fails; never once the log is closed. */
  readonly whenServed: (run: () => void) => void;
}

/** The kernel remembers a failure for the life of the table, so this message asks for a reload. */
export const WRITTEN_AGAIN =
  'log device can be written again; writes that the kernel holds since it failed (handle_errors) go on when the table is reloaded: dmlogctl refresh';

/** Totals of one log since CTR. */
export interface ServedCounters {
  requests: number;
  lateReplies: number;
  writes: number;
  bytesWritten: number;
  legFlushes: number;
  legFlushFailures: number;
  /** Regions that the kernel could not write to, or copy to, every leg. */
  legFailures: number;
}

export function newServedCounters(): ServedCounters {
  return {
    requests: 0,
    lateReplies: 0,
    writes: 0,
    bytesWritten: 0,
    legFlushes: 0,
    legFlushFailures: 0,
    legFailures: 0,
  };
}

/** The daemon's copier for one table, as the rest of the daemon sees it. */
export interface ServedCopier {
  /** A leg is being read or written. */
  readonly isBusy: boolean;
  /** The first region that is still to be copied, or null. */
  readonly nextRegion: number | null;
  /** Only regions are left that were being written when their turn came. */
  readonly isFinishing: boolean;
  /** Why the copies have stopped, or null. */
  readonly failure: string | null;
  /** No copy begins while the copier is held, as another process is about to take over. */
  hold(isHeld: boolean): void;
  /**
   * The table is not in use any more. True: copies are under way, and the kernel is made to repeat this
   * request after them.
   */
  stopFor(seq: number, port: number, effects: Effects): boolean;
}

/** Where the reads of a live mirror may go. */
export type ReadVerdict =
  /** Each of these has all acknowledged data for as long as the table is live. In the table's order. */
  | { readonly kind: 'legs'; readonly legs: readonly LegPlace[]; readonly mayOmitFirst?: true }
  /** The same, by their places in the table: the record cannot be read. */
  | { readonly kind: 'places'; readonly places: readonly number[] }
  /** Only the mirror itself knows which leg to read. */
  | { readonly kind: 'unsure'; readonly why: string }
  /** No leg may be read directly: a cluster is changing the legs. */
  | { readonly kind: 'halted' }
  /** No leg may be read, not even through the mirror, which could choose a stale one. */
  | { readonly kind: 'stale' };

/** Blocks that `leg` cannot read, and `source` can. */
export interface Rewrite {
  readonly leg: LegPlace;
  readonly source: LegPlace;
  readonly blocks: readonly Range[];
  /** Aligned for direct I/O, and at least one block long. */
  readonly buffer: Uint8Array;
  /** Runs `work` at once. No request of the mirror is answered until it has ended. */
  readonly withoutRequests: (work: () => Promise<void>) => Promise<void>;
  /** No write begins while this is true. */
  readonly isStopped: () => boolean;
}

/** What the read path of a mirror needs of its live log. */
export interface DirectReads {
  verdict(): ReadVerdict;
}

/** What the repair of bad sectors needs of a mirror's live log. */
export interface RepairableLegs {
  /** The legs that have all acknowledged data, in the table's order. Null: they are not known now. */
  completeLegs(): readonly LegPlace[] | null;
  /** Resolves with the blocks that were written to the leg. The others have to wait. */
  rewrite(job: Rewrite): Promise<Range[]>;
  /** Drops this leg from the mirror, if another leg works. */
  dropLeg(deviceNumber: string): void;
}

/** What the hot extents of a mirror need of its log. */
export interface DirectWrites {
  /** Why no extent may be hot now, or null. */
  obstacle(): string | null;
  /**
   * Keeps these regions dirty. A region that an earlier call named, and this one omits, has no hot write
   * under way. A restored log keeps all that is dirty until the first call.
   */
  keepHot(runs: RegionRuns): void;
  /** The regions of the last {@link keepHot} would be known as dirty after a crash. */
  readonly isDurable: boolean;
  /**
   * Reports legs that have failed a hot write, and is called repeatedly. True: the next daemon would learn of
   * the failure only from the kernel's letters.
   */
  legsFailed(deviceNumbers: readonly string[]): boolean;
  /** It cannot be known whether the last hot writes have failed. Dirty regions stay dirty. */
  outcomeUnknown(): void;
}

/** `add`, `first`: `major:minor` on this node. `remove`: a leg's identity. */
export interface LegChange {
  readonly add?: string | undefined;
  /** The leg to put first, as a change of its own. */
  readonly first?: string | undefined;
  readonly remove?: string | undefined;
  /** The added disk has the identity of a missing leg, and not its data. */
  readonly isNew?: boolean | undefined;
  readonly loseWrites: boolean;
}

export const LEGS_BY_HAND =
  'this requires labels on one machine, or a clustered-disk log with the defaults of deadLegs and cluster.reload';

/** An operator's changes of a mirror. Each resolves with null, or with the reason for its failure. */
export interface MirrorChanges {
  /** Has these runs of regions copied from the first leg, which must be `source`. */
  copyRegions(source: string, runs: readonly (readonly [number, number])[]): Promise<string | null>;
  changeLegs(change: LegChange): Promise<string | null>;
  /** Makes the mirror this long. */
  grow?(sectors: number): Promise<string | null>;
}

/** A log that nodes share. Its changes apply to all of them. */
export interface SharedLog extends MirrorChanges {
  status(): ClusterStatus;
  /** Regions that a missing leg lacks. Only the image knows them. */
  missedRegions(): number;
}

/** A log as the dispatcher sees it: what answers the requests of one table. */
export interface Served {
  readonly name: LogName;
  readonly log: DirtyLog;
  /** Present if the log has several devices. */
  readonly logCopies?: LogStatus['logCopies'];
  /** The log's arguments in the table. */
  readonly parameters: LogParameters;
  readonly counters: ServedCounters;
  /** `major:minor` of the log device, or null. */
  readonly device: string | null;
  /** Device-mapper name of the mirror, once it was found; for people only. */
  readonly dmName: string | null;
  /** Identifies the writer of the image. Logs that share a writer never overwrite each other. */
  readonly imageKeeper: object;
  /** Whether a write to the log device is under way. Absent where the log does not know. */
  readonly writing?: boolean;
  /** Absent: the daemon never copies between this log's legs. */
  readonly copier?: ServedCopier | undefined;
  /** Absent: the log is this machine's alone. */
  readonly shared?: SharedLog;
  /** Absent: the mirror has no direct reads. */
  readonly reads?: DirectReads | undefined;
  /** Absent: the daemon repairs no sector of this log's legs. */
  readonly repairable?: RepairableLegs;
  /** Absent: the mirror has no direct writes. */
  readonly hot?: DirectWrites | undefined;
  /** Whether a flush of the legs is under way, or its failure is not on record yet. Absent: neither. */
  readonly flushing?: boolean;
  /** Whether unanswered requests wait to be repeated once the log can answer. Absent: none. */
  readonly owes?: boolean;
  /** If the log reports one region as in sync now, all are, and it need not see further IN_SYNC requests. */
  readonly isAllInSync?: boolean;
  /** Serves a request. `effects` holds the reply; all I/O that it asks for has begun when this returns. */
  request(view: FrameView, port: number, effects: Effects): void;
  /**
   * Reads what only the log device knows, after the log was restored. `holder`: its mirror, if that is known.
   * Absent: it is read later. Never rejects.
   */
  restoreImage?(holder?: MapperDevice): Promise<void>;
  /** The kernel has repeated its CTR, and sends RESUME next. The table may or may not be in use. */
  reconnects?(): void;
  /** That has happened to this local log, in this process. */
  readonly hasReconnected?: boolean;
  /** See `ReconnectGate.awaitsReconnect`. */
  readonly awaitsReconnect?: boolean;
  /** The next RESUME only begins a check whether this table is the live one, so it must not take the image. */
  readonly checksResume?: boolean;
  /** The legs as the log device records them. Absent or null: there is no record. */
  readonly recordedLegs?: RecordedLegs | null;
  /** If this table was refused at its RESUME: the legs of the previous table. Else those that the previous daemon knew. */
  readonly inheritedLegs?: RecordedLegs | null;
  /** The legs may differ until the next table, and the log does not know it. */
  readonly hasLostWrites?: boolean;
  /**
   * The table lacks `handle_errors`, so only events of the device `mirror` (`major:minor`) show lost writes.
   */
  watchEvents?(mirror: string): void;
  /** The log device fails, and the log does not know it: its I/O is being retried. */
  readonly awaitsLogDevice?: boolean;
  /** See `LogStatus`. */
  readonly awaitsRepair?: boolean;
  /** The log device that the mirror goes on without. */
  readonly failedLog?: SavedLegs['failedLog'];
  /**
   * A region could not be written, or copied, to all legs. True if the daemon handles the failure. Absent: it
   * does not.
   */
  legFailed?(): boolean;
  tick(nowMs: number): void;
  /**
   * Regions `from..to-1` are to be copied by the next table. False: it copies everything anyway. Absent: the
   * log does not support this.
   */
  distrust?(from: number, to: number): boolean;
  /** See `ServedLegs.soundLegs`. */
  readonly soundLegs?: readonly string[];
  /** See `FoundLog.sources`. None unless the mirror is labelled and local. */
  findSources?(): Promise<readonly RecordedLeg[]>;
  /** See `LeavingLeg.outdate`. */
  outdate?(identity: string): Promise<boolean>;
  /** See `ServedLegs.forget`. */
  forgetLeg?(identity: string): Promise<boolean>;
  /**
   * No I/O begins until {@link resume}, because another process may be about to take over. I/O that becomes
   * due meanwhile begins at the resume.
   */
  pause(): void;
  resume(): void;
  /**
   * Closes the devices. Results of I/O under way are ignored. The runtime state stays for the next process.
   */
  close(): void;
  /** Closes a log that the kernel does not have any more, and forgets its state. */
  discard(): void;
  /**
   * For a restored log whose mirror has had another table. True: the log asks the kernel, and then calls either
   * `restoreImage` or `onGone`.
   */
  awaitProofOfTable?(onGone: () => void): boolean;
  /**
   * This process has checked the legs at the table's suspend, and so sees the next RESUME before any write. `sure`:
   * the record names each leg that has failed. Absent or null: there was no check.
   */
  readonly endCheck?: 'sure' | 'unsure' | null;
  /** See `SourceCatchUp.claimLegs`. */
  claimCaughtUpLegs?(next: object): readonly string[];
  /** This bare table had the wrong leg first, and the kernel has held its writes for the next one. */
  readonly hasHeldWrites?: boolean;
  /** The table was refused, but lacks `handle_errors`. Its kernel has written regions that the image calls clean. */
  readonly hasUnloggedWrites?: boolean;
  /** After this log's DTR: the logs of the mirror's earlier tables, whose DTR found no daemon. */
  readonly orphans?: readonly Served[];
  /** Another log was resumed on this log's device. False: the other log must not read the image yet. */
  giveUpImage(): boolean;
}
