import type { RegionBitmap } from '@dmlog/bitmap';
import type { LegComparison, LegReturn, NamedLeg, Places, SurveyedLeg } from '@dmlog/block-device/internal';
import type { LogCopyStatus } from '@dmlog/control/internal';
import type { AfterFailedFlush } from '@dmlog/device-mapper/internal';
import type { CopyTracker, EpochStore, FoundLog } from '@dmlog/legs/internal';
import type { FoundLeg, ImageRecord, RecordedLeg } from '@dmlog/log';
import type { WriteCounters } from './earlier-writes.js';
import type { ReadableLeg } from './leg-differences.js';
import type { MapperDevice } from './mapper-control.js';

/** An open log device and its properties. */
export interface OpenedStore {
  readonly store: ImageStore;
  readonly legs: Legs;
  /**
   * What CTR returns for the kernel to open and hold, or null where the kernel could not (a file, in tests).
   */
  readonly kernelName: string | null;
  /** Whether a mirror holds the device in the kernel. Null: unknown. */
  readonly held: boolean | null;
  /** The mirror that holds the device, if it was looked up before a hand-over. */
  readonly holder?: MapperDevice;
  readonly sizeBytes: number;
  readonly logicalBlockBytes: number;
  /** Best unit of writes, at least the logical block. */
  readonly blockBytes: number;
}

/** The argument of a log whose table names an anchor in the place of a log device. */
export type AnchorKind = 'labelled' | 'log_copies';

/** A refusal with the errno the kernel gets. */
export class RefusedError extends Error {
  readonly errno: number;
  constructor(message: string, errno: number) {
    super(message);
    this.errno = errno;
  }
}

export function closeStore(opened: OpenedStore | null): void {
  opened?.store.close();
  opened?.legs.close();
}

/**
 * What a disk log needs of its device. `LogDevice` is the real one; tests and other log types bring their
 * own. Callbacks are called exactly once, never before the method has returned.
 */
export interface ImageStore {
  /** `major:minor`, for STATUS_INFO and messages; a file's path in tests. */
  readonly deviceNumber: string;
  /** Present if the image has its copies on the legs. */
  readonly labelled?: LabelledLegs;
  /** Present if the image has its copies on several log devices. */
  readonly devices?: LogDevices;
  /** Reads the first `image.byteLength` bytes of the device. `sectors`: the length of the table that asks. */
  readImage(image: Uint8Array, done: (error: Error | null) => void, sectors?: number): void;
  /**
   * Like `readImage`, while the log is in use, to check that the device has what was written. Absent: no
   * check.
   */
  readAgain?(head: Uint8Array, done: (error: Error | null) => void): void;
  /**
   * Writes `count` (offset, length) pairs of `image` to the same offsets of the device; on stable media when
   * `done(null)` is called.
   *
   * @param isMarked for the copies on legs. Absent: no region is known to be dirty for a write.
   */
  writeRuns(
    image: Uint8Array,
    runs: readonly number[],
    count: number,
    done: (error: Error | null) => void,
    isMarked?: (region: number) => boolean,
  ): void;
  close(): void;
}

/** The log devices of a bare mirror that has several. All its tables share this. */
export interface LogDevices {
  readonly roll: Pick<CopyTracker, 'isDue' | 'settled' | 'hear'>;
  readonly statuses: LogCopyStatus[];
  /** `major:minor` of each. */
  readonly numbers: readonly string[];
  /** Whether the tables of all nodes name the anchor. It is called until a second device has joined. */
  mayHaveSecond: () => boolean;
  /**
   * Called after each poll of the devices. The table in use sets it, and writes the header if that is due.
   */
  onLook: () => void;
}

/** The legs of a labelled mirror. Their identities are the ids in their labels. All its tables share this. */
export interface LabelledLegs {
  /** Devices of the table whose labels could not be read, since the image was last read. */
  readonly unnamed?: ReadonlySet<string>;
  /** The last read of the image, or a search since, has failed only for want of the witness or of a missing leg. */
  readonly isUnproven?: boolean;
  /** The legs that had left the epoch when the image was last read. */
  readonly leftLegs?: readonly string[];
  /** As of that read: see `recordForStart`. */
  readonly recordForStart?: ImageRecord | null;
  /** See `LogCopies.isSettled`. */
  readonly isSettled?: boolean;
  /** See `LogCopies.members`. */
  readonly members?: readonly string[] | null;
  /**
   * As of the last read: the kernel has no mark, and makes no write, that the log has not stored (rule: labelled
   * tables use integrated flush).
   */
  readonly hasDurableMarks?: boolean;
  /**
   * As of the last read. A lone leg `fails` writes, or `writes` on if an older dmlog has made its table. Undefined:
   * no table was seen yet.
   */
  readonly afterFailedFlush?: AfterFailedFlush | undefined;
  /** Reads the regions that the kernel may have marked. Null: any. Never rejects. */
  findMarkable(regionCount?: number): Promise<RegionBitmap | null>;
  /** Reads the written regions, for a node that knows the mirror's epoch. Null: that has failed. Never rejects. */
  findWritten(regionCount: number): Promise<RegionBitmap | null>;
  /** Probes a device. Rejects if it is gone, or not known to be a leg. */
  readonly look: (deviceNumber: string) => Promise<NamedLeg>;
  /** The number of the device with the leg's label, or null. Writes nothing. */
  readonly find: (leg: FoundLeg) => Promise<string | null>;
  /** Why a missing leg must not be taken back, or null. Rejects if a label cannot be read. */
  readonly whyNotLeg: (subject: LegReturn) => Promise<string | null>;
  /** Sets the store of the mirror's epoch. Only the first call counts. */
  keepEpochs(store: EpochStore): void;
  /** Replaces that store with the one of a cluster's group. A replica that is not in use yet replaces no other. */
  shareEpochs?(store: EpochStore, isInUse?: boolean): void;
  /** The legs of the live table. Null: there is none. */
  survey(): Promise<SurveyedLeg[] | null>;
  /** No write can reach the table's first leg any more: it has left sysfs, or the table is gone. Never rejects. */
  isFirstPulled(): Promise<boolean>;
  /** See `LogCopies.findLog`. Rejects if no current copy can be read. */
  findLog(): Promise<FoundLog>;
  /** The sources of {@link findLog}. */
  findSources(): Promise<RecordedLeg[]>;
  /** The record in the copies of the log. Rejects if no current copy can be read. */
  readRecord(): Promise<ImageRecord>;
  /** See `LogCopies.recordWrittenOn`. */
  readonly recordWrittenOn: (leg: string, from: number, to: number) => Promise<void>;
  /** See `LogCopies.requireWrittenOn`. */
  readonly requireWrittenOn: LabelledLegs['recordWrittenOn'];
  /** See `LogCopies.isProven`. Rejects if no copy can be read. */
  isProven(): Promise<boolean>;
  /** See `LogCopies.hasBetterFirst`. */
  hasBetterFirst(legs: readonly (string | null)[]): boolean;
  /** The data offset in sectors of a leg that was probed. */
  offsetOf(identity: string): number;
  /** The permit of the live table. Null: the device has none. */
  readonly findPermit: () => Promise<string | null>;
  /** The regions that were never written, as of the image's last read or write. Null: unknown. */
  unwritten(regionCount?: number): RegionBitmap | null;
  /** The other regions, also while the log is being read or has failed. Null: it was never read. */
  lastWritten?(regionCount: number): RegionBitmap | null;
  /** A read has failed only for want of the witness or of a missing leg, and the mirror still has its table. */
  lacksProof?(error: Error): boolean;
  /** Called when a leg of the table has lost its copy of the log. The table in use sets it. */
  onFailed: (deviceNumber: string) => void;
  /** The identities of such legs, also of those that only the next table will have. */
  readonly failedLegs: readonly string[];
  /** See `LogCopies.isAheadOfLeg`. */
  readonly isAheadOfLeg?: boolean;
  /** See `CopiesAccess.onUnprepared`. A cluster sets it, because a reload may keep a failed leg there. */
  onUnprepared?: (identities: readonly string[], regions: readonly number[]) => void;
  /** See `LogCopies.retryFailed`. */
  retryFailed?(): void;
  /** Called when the image has to be written again: a write has failed, or the labels have to change. The table in use sets it. */
  onWriteDue: () => void;
}

/** Flushes the volatile caches of a mirror's legs. */
export interface Legs {
  flush(done: (error: Error | null) => void): void;
  /** `major:minor` of the legs of the last flush that succeeded. Absent: they are not known. */
  flushed?(): readonly string[];
  /** Queries device-mapper for the mirror's device, which is null if there is none. Absent: no access. */
  mirror?(
    done: (error: Error | null, mirror: MapperDevice | null) => void,
    withLetters?: boolean | 'always',
  ): void;
  /** Absent: the kernel's counts cannot be read. */
  writeCounters?(): Promise<WriteCounters>;
  /** Whether the table lacked `handle_errors` at the last {@link mirror}. */
  hidesFailures?(): boolean;
  /** Whether a {@link mirror} with letters is under way. The kernel asks the log for its sync count then. */
  isReadingLetters?(): boolean;
  /**
   * The legs of the live table with this log, in their order. Null: not known. Absent: they cannot be probed.
   */
  survey?(uuid: string): Promise<readonly SurveyedLeg[] | null>;
  /** Compares the legs in some places. Takes a tenth of a second, or a second if a leg does not answer. */
  compare?(legs: readonly SurveyedLeg[], places: Places): Promise<LegComparison>;
  /** Opens each disk of the live table with this log for reads. Null: they are not known. Absent: no disks. */
  open?(uuid: string): Promise<readonly ReadableLeg[] | null>;
  /** Whether the daemon may write to these legs. Absent: it leaves all copies to the kernel. Never rejects. */
  mayWrite?(legs: readonly SurveyedLeg[]): Promise<boolean>;
  /** The table may have changed: look the legs up again. */
  invalidate(): void;
  close(): void;
}

/** Calls {@link Legs.mirror}. Null if that fails, or is absent. */
export const mirrorOf = (legs: Legs | null, withLetters = false): Promise<MapperDevice | null> =>
  new Promise((resolve) =>
    legs?.mirror ? legs.mirror((_error, mirror) => resolve(mirror), withLetters) : resolve(null),
  );
