import { errorText, isOwnFault, SECTOR_BYTES } from '@dmlog/base';
import { cloneBitmap, RegionBitmap } from '@dmlog/bitmap';
import { DeviceError } from '@dmlog/block-device';
import { LostWritesError, type Range } from '@dmlog/block-device/internal';
import type { LogParameters } from '@dmlog/log';
import { findDifference, pastBadBlocks, type ReadableLeg } from '../devices/leg-differences.js';
import type { Legs } from '../devices/opened-store.js';

export interface LogRegions {
  readonly inSync: RegionBitmap;
  readonly clean: RegionBitmap;
  /** Regions in sync that are known to differ, and will be copied. */
  readonly suspect?: RegionBitmap;
  /** Absent: all dirty regions count. */
  readonly marks?: RegionBitmap | undefined;
  /** The regions that a kernel is copying. */
  readonly leased: readonly number[];
  /** Those whose copy has ended, and that {@link inSync} does not show yet. They may be cleared already. */
  readonly copied?: Iterable<number>;
}

export interface InterruptedFlushInit {
  readonly uuid: string;
  readonly parameters: LogParameters;
  /** Outlives the process. */
  readonly kept: { isFlushUnconfirmed: boolean };
  /**
   * Null: the regions are not known now. Without `ofAllNodes`, regions that only other nodes wrote are left
   * out.
   */
  readonly regions: (ofAllNodes: boolean) => LogRegions | null;
}

/**
 * Makes up for a flush of the legs whose result was lost with its daemon or node (rule: a failed flush is not
 * forgotten). A leg reports lost writes only once. So the legs are compared in the regions that were dirty,
 * before any of them becomes clean.
 */
export class InterruptedFlush {
  /** The flush was this machine's, so no other node knows of it. After a node's loss each compares its own regions. */
  wasOwn: boolean;
  readonly #init: InterruptedFlushInit;
  /** Null: there are none. `unlisted`: there are some, and the log has not named them yet. */
  #suspects: RegionBitmap | 'unlisted' | null;
  #running: Promise<Error | null> | null = null;
  #isClosed = false;

  constructor(init: InterruptedFlushInit) {
    this.#init = init;
    this.wasOwn = init.kept.isFlushUnconfirmed;
    this.#suspects = this.wasOwn ? 'unlisted' : null;
  }

  /** The result of a flush may be lost, with a node or with a table. */
  suspect(): void {
    this.#suspects = 'unlisted';
    this.keep(true);
  }

  /**
   * This node may have missed a failure, as with a lost runtime state, and no other node knows that. The suspects are
   * listed now, because all regions may soon count as marked by this node.
   */
  suspectDirty(regions: LogRegions): void {
    const suspects = unflushedOf(regions);
    if (this.#suspects instanceof RegionBitmap) suspects.or(this.#suspects);
    this.#suspects = suspects;
    this.wasOwn = true;
    this.keep(true);
  }

  get isComparing(): boolean {
    return this.#running !== null;
  }

  get isDue(): boolean {
    return this.#suspects !== null;
  }

  /** Call it before a flush begins, and after the log has learned of its failure. */
  keep(isFlushing: boolean): void {
    if (!this.#isClosed) this.#init.kept.isFlushUnconfirmed = isFlushing || this.isDue;
  }

  /** The log knows of lost writes, and keeps all suspects dirty. */
  forget(): void {
    this.#suspects = null;
    this.wasOwn = false;
  }

  close(): void {
    this.#isClosed = true;
  }

  /**
   * Compares the suspects that are in sync. The others are compared after their copy. Resolves with the error
   * that the flush may have had, or null. Never rejects.
   */
  compare(legs: Legs): Promise<Error | null> {
    // A comparison that is under way may have begun before a suspect's copy ended.
    if (this.#running !== null) return this.#running.then((error) => error ?? this.compare(legs));
    this.#running = this.#openAndCompare(legs).finally(() => {
      this.#running = null;
    });
    return this.#running;
  }

  async #openAndCompare(legs: Legs): Promise<Error | null> {
    try {
      const opened = await legs.open?.(this.#init.uuid);
      if (opened == null) return notYet('device-mapper does not name them');
      const readers = pastBadBlocks(opened, this.#init.parameters.targetSectors * SECTOR_BYTES);
      return await this.#compareSuspects(readers).finally(() =>
        Promise.all(opened.map((leg) => leg.close())),
      );
    } catch (error) {
      return isOwnFault(error) ? notYet(errorText(error)) : lost(`cannot be compared: ${errorText(error)}`);
    }
  }

  async #compareSuspects(legs: readonly ReadableLeg[]): Promise<Error | null> {
    if (legs.length < 2) this.forget();
    if (this.#suspects === null) return null;
    const regions = this.#init.regions(this.wasOwn);
    if (regions === null) return notYet('this node takes no part in the log');
    const suspects = this.#suspects === 'unlisted' ? unflushedOf(regions) : this.#suspects;
    this.#suspects = suspects;
    if (regions.suspect !== undefined) suspects.andNot(regions.suspect);
    const due = cloneBitmap(suspects, { searchZeros: false });
    due.and(regions.inSync);
    for (const region of regions.copied ?? []) if (suspects.get(region)) due.set(region);
    const byte = due.count === 0 ? null : await findDifference(legs, this.#rangesOf(due));
    if (byte !== null) return lost(`differ in sector ${byte / SECTOR_BYTES}`);
    // Another node was lost meanwhile.
    if (this.#suspects !== suspects) return this.#compareSuspects(legs);
    suspects.andNot(due);
    if (suspects.count === 0) this.forget();
    return null;
  }

  *#rangesOf(regions: RegionBitmap): Generator<Range> {
    const { regionSizeSectors, targetSectors } = this.#init.parameters;
    for (let at = regions.nextOne(0); at >= 0 && !this.#isClosed; at = regions.nextOne(at + 1)) {
      const sector = at * regionSizeSectors;
      const sectors = Math.min(regionSizeSectors, targetSectors - sector);
      yield { from: sector * SECTOR_BYTES, length: sectors * SECTOR_BYTES };
    }
  }
}

const notYet = (why: string): Error =>
  new DeviceError('ERR_LEG_FLUSH', '', `the legs cannot be compared yet: ${why}`);

/** The error names no leg, because any of them may have lost writes. */
function lost(what: string): Error {
  const message = `the result of a flush was lost, and the legs ${what}`;
  return new LostWritesError([], new DeviceError('ERR_LEG_LOST_WRITES', '', message));
}

/** The regions of which a leg may have data in its cache only, and that no later copy would overwrite. */
function unflushedOf({ inSync, clean, marks, leased }: LogRegions): RegionBitmap {
  const regions = cloneBitmap(inSync, { searchZeros: false });
  regions.andNot(clean);
  if (marks !== undefined) regions.and(marks);
  for (const region of leased) regions.set(region);
  return regions;
}
