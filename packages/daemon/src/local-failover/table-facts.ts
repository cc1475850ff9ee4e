/**
 * Facts about a table's legs that no record holds. They reach the next daemon in the first of the log's two
 * `daemonValues`. That value is free while the second is 0 (`EventCounts`): in a core log, and in a refused disk
 * log.
 */
import { type CoreLog, type Effects, type RecordedLegs, ReplyKind } from '@dmlog/log';
import type { ImageDoubt } from '@dmlog/log/internal';
import { Errno, RequestType } from '@dmlog/protocol';
import { WriteGate } from './write-gate.js';

const RIGHT_FIRST = 0xff;
const HOLDS_WRITES = 0x100;
const WAS_WHOLE = 0x200;
const LOST_WRITES = 0x400;
const STALE_FIRST = 0x800;
const HELD = 0x1000;
const GATE_OPEN = 0x2000;
const FORMER_ON_RECORD = 0x4000;
const HAS_EVENTS = 0x8000;
const EVENTS_SHIFT = 16;
const EVENTS = 0xffff_0000 | HAS_EVENTS;

/** What a labelled table knows of the last table that took writes. */
export interface FormerTable {
  readonly legs: RecordedLegs | null;
  /** Another table was held since. */
  readonly isRetry?: boolean;
  /**
   * No leg can have lost a write that the record does not know of: there is no such table since the mirror was
   * started, or it has ended with a check, which flushes the legs.
   */
  readonly isOnRecord?: boolean;
}

export class TableFacts {
  /** The complete legs that a table with a stale first leg lacks. Not kept for the next daemon. */
  absent: ImageDoubt['absent'];
  /**
   * If this table must be replaced: the legs of the previous table, for the next one. Not kept for the next
   * daemon.
   */
  inherited: RecordedLegs | null = null;
  /** The next daemon gets only `isOnRecord`, and only of a table that has to be replaced. */
  former: FormerTable;
  /** This table has met a write since its refusal, or under an earlier daemon may have. */
  hasRefusedWrite: boolean;
  readonly #gate = new WriteGate();
  readonly #log: CoreLog | null;
  /** Caches the log's word, because {@link guard} reads it for every request. */
  #word: number;

  /** `log` is new or restored. Null: the log type keeps no such words. */
  constructor(log: CoreLog | null) {
    this.#log = log;
    this.#word = log?.daemonValues[1] === 0 ? log.daemonValues[0] : 0;
    this.former = { legs: null, isOnRecord: (this.#word & FORMER_ON_RECORD) !== 0 };
    this.hasRefusedWrite = this.hasWrongFirst;
  }

  #record(word: number): void {
    this.#word = word;
    this.#log?.setDaemonValues([word >>> 0, 0]);
  }

  /** The index of the leg that has to be first instead of the table's first leg, or null. */
  get rightFirst(): number | null {
    return this.#word & RIGHT_FIRST || null;
  }

  /** The first leg may lack acknowledged data. Without {@link rightFirst}, so may all legs of the table. */
  get isFirstStale(): boolean {
    return (this.#word & STALE_FIRST) !== 0;
  }

  /** The table has not begun, though its first leg is not known to be stale. */
  get isHeld(): boolean {
    return (this.#word & HELD) !== 0;
  }

  /** The table must take no write, and has to be replaced by one that begins with a complete leg. */
  get hasWrongFirst(): boolean {
    return (this.#word & (RIGHT_FIRST | STALE_FIRST | HELD)) !== 0;
  }

  /** The table is to be replaced, and a leg behind its first may be stale. */
  get mayReadStale(): boolean {
    return this.#isGateShut || (this.#word & GATE_OPEN) !== 0;
  }

  /**
   * Writes wait at the {@link WriteGate}, so IN_SYNC comes only for reads. A kernel that has reconnected keeps its
   * `in_sync_hint`, and does not ask the gate about regions below it.
   */
  get hasGate(): boolean {
    return this.#isGateShut && this.#log?.hasLostState !== true;
  }

  get #isGateShut(): boolean {
    return this.hasWrongFirst && (this.#word & HOLDS_WRITES) === 0;
  }

  /** All legs of this core log's table have had all data. What is out of sync since is due to a failure. */
  get wasWhole(): boolean {
    return (this.#word & WAS_WHOLE) !== 0;
  }

  /** A leg of this core log's table has failed a flush, and it is unknown which. Only a reload helps. */
  get hasLostWrites(): boolean {
    return (this.#word & LOST_WRITES) !== 0;
  }

  /** The event count of this core log's device at the last check that showed no failure, modulo 2¹⁶. Null: unknown. */
  get quietEvents(): number | null {
    return (this.#word & HAS_EVENTS) === 0 ? null : this.#word >>> EVENTS_SHIFT;
  }

  recordQuietEvents(count: number): void {
    this.#record((this.#word & ~EVENTS) | HAS_EVENTS | (count << EVENTS_SHIFT));
  }

  recordLostWrites(): void {
    this.#record(this.#word | LOST_WRITES);
  }

  recordWrongFirst({ rightFirst, areOthersComplete, absent }: ImageDoubt): void {
    if (rightFirst == null && absent === undefined)
      return areOthersComplete ? this.recordHeld(true) : undefined;
    this.absent = absent;
    this.#recordRefusal(
      (rightFirst ?? 0) | (absent === undefined ? 0 : STALE_FIRST) | (areOthersComplete ? HOLDS_WRITES : 0),
    );
  }

  /** `areLegsEqual`: the kernel may read any leg. */
  recordHeld(areLegsEqual: boolean): void {
    this.#recordRefusal(HELD | (areLegsEqual ? HOLDS_WRITES : 0));
  }

  #recordRefusal(word: number): void {
    this.#record(word | (this.former.isOnRecord === true ? FORMER_ON_RECORD : 0));
  }

  recordWhole(): void {
    this.#record(WAS_WHOLE | (this.#word & (LOST_WRITES | EVENTS)));
  }

  /**
   * Changes the log's answer while the wrong leg is first. The kernel writes a region that is out of sync to
   * that leg alone, so every region is called in sync. Every FLUSH fails: under `handle_errors` the kernel
   * then holds the writes, and otherwise gives them to all legs. But once the first leg has failed a read,
   * the kernel reads such a region from any leg. Where that could be another stale leg, writes wait at the
   * {@link WriteGate} instead.
   */
  guard(type: number, effects: Effects): void {
    if (!this.hasWrongFirst) return;
    this.hasRefusedWrite ||= type === RequestType.FLUSH;
    if (effects.reply === ReplyKind.SILENT || effects.reply === ReplyKind.UNKNOWN) return;
    if (this.#isGateShut && !this.#gate.holds(type, effects))
      this.#record(this.#word | HOLDS_WRITES | GATE_OPEN);
    if (type === RequestType.IN_SYNC) effects.value(this.hasGate ? 0 : 1);
    else if (type === RequestType.GET_RESYNC_WORK) effects.pair(0, 0);
    else if (type === RequestType.FLUSH) effects.fail(Errno.EIO);
  }
}
