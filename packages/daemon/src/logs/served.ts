import type { DirtyLog, Effects, LegNote, LogName, LogParameters, RecordedLegs } from '@dmlog/log';
import type { FrameView } from '@dmlog/protocol';
import type { LegPlace } from '../device/leg-io.js';
import type { LegComparison, Places, SurveyedLeg } from '../device/leg-survey.js';
import type { MapperDevice } from '../device/mapper-control.js';
import type { Range } from '../resync/copy-range.js';

/**
 * What a disk log needs of its device. `LogDevice` is the real one; tests and other log types bring their
 * own. Callbacks are called exactly once, never before the method has returned.
 */
export interface ImageStore {
  /** `major:minor`, for STATUS_INFO and messages; a file's path in tests. */
  readonly deviceNumber: string;
  /** Reads the first `image.byteLength` bytes of the device. */
  readImage(image: Uint8Array, done: (error: Error | null) => void): void;
  /** The same while the log is in use, to check that the device has what was written. Absent: no check. */
  readAgain?(head: Uint8Array, done: (error: Error | null) => void): void;
  /**
   * Writes `count` (offset, length) pairs of `image` to the same offsets of the device; on stable media when
   * `done(null)` is called.
   */
  writeRuns(
    image: Uint8Array,
    runs: readonly number[],
    count: number,
    done: (error: Error | null) => void,
  ): void;
  close(): void;
}

/** Flushes the volatile caches of a mirror's legs. */
export interface Legs {
  flush(done: (error: Error | null) => void): void;
  /** What device-mapper says of the mirror as a whole; null: nothing. Absent: it cannot be asked. */
  mirror?(done: (error: Error | null, mirror: MapperDevice | null) => void, withLetters?: boolean): void;
  /**
   * The legs of the live table with this log, in their order. Null: not known. Absent: they cannot be looked
   * at.
   */
  survey?(uuid: string): Promise<readonly SurveyedLeg[] | null>;
  /** Compares the legs in some places. Takes a tenth of a second, or a second if a leg does not answer. */
  compare?(legs: readonly SurveyedLeg[], places: Places): Promise<LegComparison>;
  /** Whether the daemon may write to these legs. Absent: it leaves all copies to the kernel. Never rejects. */
  mayWrite?(legs: readonly SurveyedLeg[]): Promise<boolean>;
  /** The table may have changed: look the legs up again. */
  invalidate(): void;
  close(): void;
}

/** {@link Legs.mirror}; null where that fails, or cannot be asked. */
export const mirrorOf = (legs: Legs | null): Promise<MapperDevice | null> =>
  new Promise((resolve) => (legs?.mirror ? legs.mirror((_error, mirror) => resolve(mirror)) : resolve(null)));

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
  verdict(): ReadVerdict;
  /** Resolves with the blocks that were given to the leg. The others have to wait. */
  rewrite(job: Rewrite): Promise<Range[]>;
  /** Has the mirror go on without this leg, if another one works. */
  dropLeg(deviceNumber: string): void;
}

/** A log as the dispatcher sees it: what answers the requests of one table. */
export interface Served {
  readonly name: LogName;
  readonly log: DirtyLog;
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
  /** Absent: the mirror has no direct reads. */
  readonly reads?: DirectReads | undefined;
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
  /** The legs may differ until the next table, and the log does not know it. */
  readonly hasLostWrites?: boolean;
  /** Its table lacks `handle_errors`, so only events of the device `mirror` (`major:minor`) tell of lost writes. */
  watchEvents?(mirror: string): void;
  /** The log device that the mirror goes on without. */
  readonly failedLog?: LegNote['failedLog'];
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
