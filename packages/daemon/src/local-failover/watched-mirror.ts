import { missingLegs } from '@dmlog/legs/internal';
import type { RecordedLegs, SyncMode } from '@dmlog/log';
import type { ImageSubject } from '@dmlog/log/internal';
import type { LabelledLegs } from '../devices/opened-store.js';
import type { MemoryLegs } from './memory-legs.js';
import type { TableFacts } from './table-facts.js';

/** The failures of a table's legs that the kernel's letters may not show. Legs are named by `major:minor`. */
export interface MirrorFailures {
  /** These have to leave the table. */
  readonly all: readonly string[];
  /** These have failed a flush by the daemon. They are dropped if the mirror can do without them. */
  readonly unflushed: readonly string[];
  /** Both kinds. */
  readonly unsound: readonly string[];
  /** Has this leg dropped. */
  add(deviceNumber: string): void;
  /** These legs have failed a flush by the failover. They may have lost their cache, and report that only once. */
  addLostCaches(deviceNumbers: readonly string[]): void;
  /** The table does not end before this flush by the failover has. */
  flushBegins(flushing: Promise<unknown>): void;
  /** Takes the legs that have only failed reads out of {@link all}. False: there was none. */
  keepUnreadable(): boolean;
  /** The kernel may go on. `isDrop`: the failed legs are stale on stable media. Otherwise none can be dropped. */
  settle(isDrop?: boolean): void;
  /** The same, if a leg has only failed a read. */
  settleUnread(): void;
}

/** A mirror as the failover sees it. Its log records which legs are stale. */
export interface WatchedMirror {
  readonly uuid: string;
  readonly sectors: number;
  /** `major:minor` of the device whose image records which regions are dirty; null: none does. */
  readonly logDevice: string | null;
  /** Absent: the legs have no labels. */
  readonly labelled?: LabelledLegs | undefined;
  readonly isLive: boolean;
  readonly isInSync: boolean;
  /** The table says `nosync`. */
  readonly beginsInSync?: boolean;
  /** The log's record of the legs, or null. */
  readonly recorded: RecordedLegs | null;
  /** During the first RESUME: the legs of the table that this one replaces. */
  readonly previousLegs?: RecordedLegs | null;
  /** The kernel has loaded another table with this log, and has not resumed it. */
  readonly hasWaitingTable?: boolean;
  /** The record of the legs, if the log is a core log. */
  readonly memory?: MemoryLegs | null;
  /** The log device has failed, and the table still names it. */
  readonly hasDroppedLog?: boolean;
  /** The table lacks `handle_errors`. The failover sets this for a core log. */
  acknowledgesFailed?: boolean;
  readonly failures: MirrorFailures;
  readonly facts: TableFacts;
  /**
   * During the first RESUME of a core log: puts all regions in sync, if the previous table has left these legs equal
   * at the loss of its log device or of a leg. A `nosync` in the table would be believed even if a leg failed after the
   * load. In a rebuild it returns the places of the legs that stay complete.
   */
  inherit?(subject: ImageSubject, start: SyncMode): readonly number[];
  /** Makes a core log hand out no resync work. */
  withholdResync?(): void;
  /**
   * Records the legs. Resolves with true once the record is on stable media, or with false if it cannot be
   * written.
   */
  record(legs: RecordedLegs): Promise<boolean>;
  /** The legs' letters were read, and call for no other table. `hasDead`: one of them is `D`. */
  lettersRead?(hasDead: boolean): void;
}

/** The mirror goes on without a leg or without its log device, so the failover looks at it every few seconds. */
export const lacksDevice = ({ recorded, memory }: WatchedMirror): boolean =>
  recorded !== null && (missingLegs(recorded).length > 0 || memory?.saved?.failedLog !== undefined);

/** The writes of a lone leg wait until the others have left the epoch, and a suspend would fail them. */
export const mayAwaitWitness = ({ recorded, labelled }: WatchedMirror): boolean =>
  recorded?.inTable === 1 && (labelled?.isSettled === false || (labelled?.members?.length ?? 0) > 1);
