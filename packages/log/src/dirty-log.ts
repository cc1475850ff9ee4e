import type { RegionBitmap } from '@dmlog/bitmap';
import type { FrameView } from '@dmlog/protocol';
import type { Effects } from './effects.js';
import type { LogMemory } from './log-memory.js';
import type { LogParameters } from './parameters.js';

/** Where a log is in the life of its table. */
export type LogState =
  /** Made by CTR, never resumed: the inactive table's log. */
  | 'constructed'
  /** RESUME was received and waits for the image. */
  | 'resuming'
  /** The live table's log. */
  | 'live'
  /** The live table's log, its device suspended. */
  | 'suspended'
  /** DTR was received. Every further request is unknown. */
  | 'destroyed';

/**
 * Why a mirror needs another table, which copies what is in doubt.
 * - `lost-writes`: a leg failed a flush and may have lost earlier writes. No dirty region becomes clean
 *   before the next table.
 * - `first-leg`: the first leg is empty or another device. It is not copied, as that would destroy the data
 *   on the other legs.
 * - `reconnected`: the kernel goes on with a log whose state is gone. The kernel assumes that all is in sync
 *   and asks for no work. It writes regions that are not in sync to the first leg alone.
 */
export type NeedsTable = 'lost-writes' | 'first-leg' | 'reconnected';

/** What an operator sees of a log. */
export interface LogSummary {
  readonly type: string;
  readonly state: LogState;
  readonly regionSizeSectors: number;
  readonly regionCount: number;
  readonly inSyncCount: number;
  /** Regions that are not clean: marked, held by lazy clear, or out of sync. */
  readonly dirtyCount: number;
  /** The region handed out for recovery, or null. */
  readonly recovering: number | null;
  /** `A` alive, `D` log device failed, `F` its flush failed; null without a log device. */
  readonly deviceStatus: 'A' | 'D' | 'F' | null;
  /** Absent or null: the mirror needs no other table. */
  readonly needsTable?: NeedsTable | null;
  /**
   * Why the image was not trusted at the first RESUME. Absent or null: it was trusted, or there was no image.
   */
  readonly notBelieved?: string | null;
}

/** How many regions of a range are in sync, and how many are clean. */
export interface RegionCounts {
  readonly inSync: number;
  readonly clean: number;
}

/**
 * Counts the set bits among regions `from..to-1`, for display. If all bits are alike, as in a mirror at rest,
 * the bitmap's own count gives the answer.
 */
export function countWithin(bitmap: RegionBitmap, from: number, to: number): number {
  if (bitmap.count === 0) return 0;
  return bitmap.count === bitmap.regionCount ? to - from : bitmap.countRange(from, to);
}

/**
 * What every log type offers to the daemon. All calls are synchronous and pure: they change the log and fill
 * `effects`. A log type may have its own kind of effects.
 */
export interface DirtyLog<E extends Effects = Effects> {
  readonly parameters: LogParameters;
  readonly state: LogState;
  /** True while something waits for time to pass: call `tick` a few times a second. */
  readonly needsTick: boolean;
  /**
   * Does the work that grows with the region count and needs no device. Call it at CTR, while the mirror's
   * I/O still flows. Otherwise the first RESUME does it, and I/O waits for that.
   */
  prepare?(): void;
  /** Serves a request of any type but CTR. `port` is kept for late replies only. */
  request(view: FrameView, port: number, effects: E): void;
  /** `nowMs` is a monotonic clock in milliseconds with any origin. */
  tick(nowMs: number, effects: E): void;
  /**
   * Takes over this log's state from a dead process. Call it before any request. Returns null, or why the
   * state cannot be trusted.
   */
  restore(memory: LogMemory): string | null;
  summary(): LogSummary;
  /** Counts regions `from..to-1`, at a step per 32 regions. All zero while the log has no bitmaps. */
  countRegions(from: number, to: number): RegionCounts;
  /** Throws when a numbered invariant does not hold. For tests and the simulator. */
  checkInvariants(): void;
}
