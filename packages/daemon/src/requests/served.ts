import type { LegPlace, Range } from '@dmlog/block-device/internal';
import type { ClusterStatus, LogStatus } from '@dmlog/control';
import type { DirtyLog, Effects, LogName, LogParameters, RecordedLegs } from '@dmlog/log';
import type { RegionRuns, SavedLegs } from '@dmlog/log/internal';
import type { FrameView } from '@dmlog/protocol';
import type { MapperDevice } from '../devices/mapper-control.js';

/** Where a log's late replies go. */
export type LateReply = (seq: number, port: number, errno: number) => void;

/** What failed once the kernel remembers for as long as the table lives. */
export const WRITTEN_AGAIN =
  'log device can be written again; writes that the kernel holds since it failed (handle_errors) go on when the table is exchanged: dmlogctl refresh';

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

/** What the rest of the daemon knows of the copies that it makes for one table. */
export interface ServedCopier {
  /** A leg is being read or written. */
  readonly isBusy: boolean;
  /** The first region that is still to be copied, or null. */
  readonly nextRegion: number | null;
  /** Only regions are left that were being written when their turn came. */
  readonly isFinishing: boolean;
  /** Why the copies have stopped, or null. */
  readonly failure: string | null;
  /** While it is held no copy begins, as another process is about to take over. */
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
  | { readonly kind: 'legs'; readonly legs: readonly LegPlace[] }
  /** Only the mirror itself knows which leg to read. */
  | { readonly kind: 'unsure'; readonly why: string }
  /** The nodes of a cluster are changing the legs. */
  | { readonly kind: 'halted' };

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
  /** Device numbers of legs that work, and have failed a read through the mirror since the last call. */
  takeUnreadLegs(): readonly string[];
  verdict(): ReadVerdict;
  /** Resolves with the blocks that were given to the leg. The others have to wait. */
  rewrite(job: Rewrite): Promise<Range[]>;
  /** Has the mirror go on without this leg, if another one works. */
  dropLeg(deviceNumber: string): void;
}

/** What the hot extents of a mirror need of its log. */
export interface DirectWrites {
  /** Why no extent may be hot now, or null. */
  obstacle(): string | null;
  /**
   * Keeps these regions dirty. Those that an earlier call has named, and this one does not, have no write
   * under way past the log. A log that is found again keeps all that is dirty until the first call.
   */
  keepHot(runs: RegionRuns): void;
  /** The regions of the last {@link keepHot} would be known as dirty after a crash. */
  readonly isDurable: boolean;
  /**
   * These legs have failed a write past the log. It is called again and again. True: the next daemon would not
   * know of that without the kernel's letters.
   */
  legsFailed(deviceNumbers: readonly string[]): boolean;
  /** Whether the last writes past the log have failed cannot be known. What is dirty stays so. */
  outcomeUnknown(): void;
}

/** `add`, `first`: `major:minor` on this node. `remove`: a leg's identity. */
export interface SharedLegChange {
  readonly add?: string | undefined;
  /** The leg to put first, as a change of its own. */
  readonly first?: string | undefined;
  readonly remove?: string | undefined;
  /** The added disk has the identity of a missing leg, and not its data. */
  readonly isNew?: boolean | undefined;
  readonly loseWrites: boolean;
}

export const LEGS_BY_HAND =
  'that takes a clustered-disk log, and the defaults of deadLegs and cluster.reload';

/** What an operator can see and do of a log that nodes share. Changes resolve with null, or with why not. */
export interface SharedLog {
  status(): ClusterStatus;
  /** Regions that a missing leg lacks. Only the image knows them. */
  missedRegions(): number;
  /** Has all nodes copy these runs of regions from the first leg, which must be `source`. */
  copyRegions(source: string, runs: readonly (readonly [number, number])[]): Promise<string | null>;
  changeLegs(change: SharedLegChange): Promise<string | null>;
}

/** A log as the dispatcher sees it: what answers the requests of one table. */
export interface Served {
  readonly name: LogName;
  readonly log: DirtyLog;
  /** Of a log that has several devices. */
  readonly logCopies?: LogStatus['logCopies'];
  /** What its table says. */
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
  /** Absent: the mirror has no direct writes. */
  readonly hot?: DirectWrites | undefined;
  /** Whether a flush of the legs is under way. Absent: none. */
  readonly flushing?: boolean;
  /** Whether requests were left unanswered that are to be repeated when there is an answer. Absent: none. */
  readonly owes?: boolean;
  /** If the log calls one region in sync now, it calls all so, and need not see the questions. */
  readonly isAllInSync?: boolean;
  /** Serves a request. `effects` holds the reply; all I/O that it asks for has begun when this returns. */
  request(view: FrameView, port: number, effects: Effects): void;
  /**
   * Reads what only the log device knows, after the log was restored. `holder`: its mirror, if that is known.
   * Absent: it is read later. Never rejects.
   */
  restoreImage?(holder?: MapperDevice): Promise<void>;
  /** The kernel has repeated its CTR, and says RESUME next: that table may be in use or not. */
  reconnects?(): void;
  /** What its log device says of the legs. Absent or null: nothing. */
  readonly recordedLegs?: RecordedLegs | null;
  /** Of a table that was not let begin: the legs of the table before it. */
  readonly inheritedLegs?: RecordedLegs | null;
  /** Of a table that has ended with the drop of a leg: `major:minor` of those that were seen to have all writes. */
  readonly soundLegs?: readonly string[];
  /** The legs may differ until the next table, and the log does not know it. */
  readonly hasLostWrites?: boolean;
  /** Its table lacks `handle_errors`, so only events of the device `mirror` (`major:minor`) tell of lost writes. */
  watchEvents?(mirror: string): void;
  /** The log device that the mirror goes on without. */
  readonly failedLog?: SavedLegs['failedLog'];
  /**
   * A region could not be written, or copied, to all legs. True if the daemon handles the failure. Absent: it
   * does not.
   */
  legFailed?(): boolean;
  tick(nowMs: number): void;
  /**
   * Regions `from..to-1` are to be copied by the next table. False: it copies everything anyway.
   * Absent: this log cannot be told.
   */
  distrust?(from: number, to: number): boolean;
  /**
   * No I/O begins until {@link resume}, because another process may be about to take over. What is due
   * meanwhile happens then.
   */
  pause(): void;
  resume(): void;
  /** Closes the devices. I/O that is under way ends unheard. The kept state stays for the next process. */
  close(): void;
  /** Closes a log that the kernel does not have any more, and forgets its state. */
  discard(): void;
  /** Another log was resumed on this log's device. False: that log must not read the image yet. */
  giveUpImage(): boolean;
}
