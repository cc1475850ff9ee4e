import { SECTOR_BYTES } from '@dmlog/base';
import { crc32, RegionBitmap } from '@dmlog/bitmap';

/** What is read of each leg at once. */
const PIECE_SECTORS = 2048;
/** Legs are compared in pages: what the kernel writes at once lies in few of them. */
const BLOCK_BYTES = 4096;
/** This many differences are collected before they are rechecked, so that one pause serves all of them. */
const SUSPECTS_MAX = 64;
/** Between two comparisons of one place. A write reaches all legs within milliseconds. */
const PAUSE_MS = 500;
/**
 * In a region that is written all the time, a block that differs unchanged in this many comparisons is a real
 * difference.
 */
const COMPARISONS_MAX = 40;
/** After this many unreadable blocks a leg is not read block by block any more: it needs a replacement. */
const BAD_BLOCKS_MAX = 1024;

/**
 * What the log says of a region. `quiet`: its legs are equal, as far as the log knows, and no write is under
 * way. `written`: a write is, or was a moment ago. `out-of-sync`: the log knows that its legs differ.
 */
export type RegionState = 'quiet' | 'written' | 'out-of-sync';

/** What `scrub` compares, and how fast. */
export interface ScrubInit {
  readonly lengthSectors: number;
  readonly regionSectors: number;
  /** At least two. */
  readonly legs: number;
  /** The read rate per leg. Null: no limit. */
  readonly bytesPerSecond: number | null;
  /** Only these regions. Default: all. */
  readonly regions?: RegionBitmap;
  /** Starts at the region of this sector. Default: 0. */
  readonly fromSector?: number;
}

/** The I/O of a scrub. Tests replace it. */
export interface ScrubIo {
  /**
   * Sectors of one leg, counted from the mirror's beginning, bypassing all caches. The bytes are valid until
   * the leg's next read. Null: they cannot be read.
   */
  read(leg: number, sector: number, sectors: number): Promise<Uint8Array | null>;
  regionState(region: number): Promise<RegionState>;
  /** Ends early where {@link isOver}. */
  pause(milliseconds: number): Promise<void>;
  /** A monotonic clock in milliseconds. */
  now(): number;
  /** Whether to end before all was compared. */
  isOver(): boolean;
  /** `equalUntil`: nothing before this sector is left to judge, or was found to differ. */
  onProgress(comparedSectors: number, equalUntil: number): void;
}

/** What `scrub` has found. */
export interface ScrubReport {
  /** Regions whose legs differ though the log calls them equal, or where a leg cannot be read. */
  readonly different: RegionBitmap;
  /** The legs on which a read failed. */
  readonly unreadable: readonly number[];
  /** By such a leg: the regions in which it failed. */
  readonly unreadableRegions: ReadonlyMap<number, RegionBitmap>;
  /** Those of `different` in which only unreadable blocks differ, by a leg that can be read there. */
  readonly mendable: ReadonlyMap<number, RegionBitmap>;
  /** Regions that the log itself calls out of sync: they were not judged. */
  readonly outOfSync: RegionBitmap;
  /**
   * Regions that differed in every comparison, but were being written all the time. The scrub cannot judge
   * them.
   */
  readonly undecided: RegionBitmap;
  /** All was compared. */
  readonly isComplete: boolean;
}

/** Part of a region, or all of it. */
interface Place {
  readonly sector: number;
  readonly sectors: number;
  readonly region: number;
}

/** A place in which the legs held different bytes. */
interface Suspect extends Place {
  /**
   * Blocks that differed in every comparison, by their place here, with a checksum of what all legs held;
   * {@link CHANGED} where that was not always the same.
   */
  blocks: Map<number, number>;
  comparisons: number;
}

const CHANGED = -1;

/**
 * Compares the legs of a mirror that may be in use. A write reaches the legs one after the other, so a
 * difference counts only where it was seen twice and the log called the region quiet around the second
 * comparison.
 */
export async function scrub(init: ScrubInit, io: ScrubIo): Promise<ScrubReport> {
  return new Scrub(init, io).run();
}

class Scrub {
  readonly #init: ScrubInit;
  readonly #io: ScrubIo;
  readonly #regionCount: number;
  readonly #different: RegionBitmap;
  readonly #outOfSync: RegionBitmap;
  readonly #undecided: RegionBitmap;
  /** By leg: the regions in which it has failed a read, and the count of its failed blocks. */
  readonly #unreadable = new Map<number, { readonly regions: RegionBitmap; blocks: number }>();
  #suspects: Suspect[] = [];

  constructor(init: ScrubInit, io: ScrubIo) {
    this.#init = init;
    this.#io = io;
    this.#regionCount = Math.ceil(init.lengthSectors / init.regionSectors);
    this.#different = new RegionBitmap(this.#regionCount);
    this.#outOfSync = new RegionBitmap(this.#regionCount);
    this.#undecided = new RegionBitmap(this.#regionCount);
  }

  async run(): Promise<ScrubReport> {
    const { lengthSectors, regionSectors, bytesPerSecond, regions, fromSector = 0 } = this.#init;
    const io = this.#io;
    const pieceSectors = Math.min(regionSectors, PIECE_SECTORS);
    const beganMs = io.now();
    let compared = 0;
    for (let sector = fromSector - (fromSector % regionSectors); sector < lengthSectors && !io.isOver(); ) {
      const region = Math.floor(sector / regionSectors);
      const next = regions?.nextOne(region) ?? region;
      if (next < 0) break;
      if (next > region) sector = next * regionSectors;
      // Small regions are read several at a time.
      const end = regions === undefined ? sector + PIECE_SECTORS : sector + pieceSectors;
      const sectors = Math.min(end, lengthSectors) - sector;
      const held = await this.#read(sector, sectors);
      if (!isWhole(held) || !areEqual(held)) await this.#suspect(sector, sectors, pieceSectors);
      sector += sectors;
      compared += sectors;
      io.onProgress(compared, this.#equalUntil(sector));
      if (bytesPerSecond !== null) {
        const aheadMs = (compared * SECTOR_BYTES * 1000) / bytesPerSecond - (io.now() - beganMs);
        if (aheadMs > 0) await io.pause(aheadMs);
      }
      if (this.#suspects.filter(({ comparisons }) => comparisons === 1).length >= SUSPECTS_MAX)
        await this.#recheck();
    }
    while (this.#suspects.length > 0 && !io.isOver()) await this.#recheck();
    for (const { region } of this.#suspects) this.#undecided.set(region);
    const mendable = this.#mendable();
    for (const { regions } of this.#unreadable.values())
      for (const region of onesOf(regions)) this.#different.set(region);
    for (const found of [this.#different, this.#outOfSync]) {
      for (const region of onesOf(found)) this.#undecided.clear(region);
    }
    return {
      different: this.#different,
      unreadable: [...this.#unreadable.keys()].sort((a, b) => a - b),
      unreadableRegions: new Map([...this.#unreadable].map(([leg, { regions }]) => [leg, regions])),
      mendable,
      outOfSync: this.#outOfSync,
      undecided: this.#undecided,
      isComplete: !io.isOver(),
    };
  }

  #read(sector: number, sectors: number): Promise<(Uint8Array | null)[]> {
    const legs = Array.from({ length: this.#init.legs }, (_, leg) => this.#io.read(leg, sector, sectors));
    return Promise.all(legs);
  }

  #equalUntil(sector: number): number {
    const found = [
      this.#different,
      this.#undecided,
      ...[...this.#unreadable.values()].map(({ regions }) => regions),
    ];
    const firsts = found.flatMap((regions) =>
      regions.count === 0 ? [] : regions.nextOne(0) * this.#init.regionSectors,
    );
    return Math.min(sector, ...firsts, this.#suspects[0]?.sector ?? sector);
  }

  #mendable(): Map<number, RegionBitmap> {
    const mendable = new Map<number, RegionBitmap>();
    const legs = Array.from({ length: this.#init.legs }, (_, leg) => leg);
    for (const { regions } of this.#unreadable.values())
      for (const region of onesOf(regions)) {
        const source = legs.find((leg) => this.#unreadable.get(leg)?.regions.get(region) !== true);
        const isOpen = [this.#different, this.#undecided, this.#outOfSync].some((found) => found.get(region));
        if (source === undefined || isOpen) continue;
        if (!mendable.has(source)) mendable.set(source, new RegionBitmap(this.#regionCount));
        mendable.get(source)?.set(region);
      }
    return mendable;
  }

  /** Blocks in which the legs differ where they can be read. Null: too little can, so the region differs. */
  async #compare(place: Place): Promise<Map<number, number> | null> {
    const held = await this.#read(place.sector, place.sectors);
    const whole = held.find((bytes) => bytes !== null) ?? null;
    for (const [leg, bytes] of held.entries())
      held[leg] = bytes ?? (await this.#readAround(leg, place, whole));
    if (isWhole(held)) return differences(held);
    this.#different.set(place.region);
    return null;
  }

  /** What the leg holds, with the bytes of `whole` in the place of its unreadable blocks. */
  async #readAround(
    leg: number,
    { sector, sectors, region }: Place,
    whole: Uint8Array | null,
  ): Promise<Uint8Array | null> {
    const failed = this.#unreadable.get(leg) ?? { regions: new RegionBitmap(this.#regionCount), blocks: 0 };
    this.#unreadable.set(leg, failed);
    failed.regions.set(region);
    if (whole === null) return null;
    const bytes = Uint8Array.from(whole);
    const step = BLOCK_BYTES / SECTOR_BYTES;
    for (let at = 0; at < sectors; at += step) {
      if (failed.blocks >= BAD_BLOCKS_MAX) return null;
      const block = await this.#io.read(leg, sector + at, Math.min(step, sectors - at));
      if (block === null) failed.blocks++;
      else bytes.set(block, at * SECTOR_BYTES);
    }
    return bytes;
  }

  /** Records each piece that differs. No piece spans two regions. */
  async #suspect(from: number, count: number, pieceSectors: number): Promise<void> {
    for (let sector = from; sector < from + count; sector += pieceSectors) {
      const region = Math.floor(sector / this.#init.regionSectors);
      if (this.#different.get(region)) continue;
      const sectors = Math.min(pieceSectors, from + count - sector);
      const place = { sector, sectors, region };
      const blocks = await this.#compare(place);
      if (blocks !== null && blocks.size > 0) this.#suspects.push({ ...place, blocks, comparisons: 1 });
    }
  }

  async #recheck(): Promise<void> {
    await this.#io.pause(PAUSE_MS);
    const left: Suspect[] = [];
    for (const suspect of this.#suspects) {
      if (this.#io.isOver()) left.push(suspect);
      else if (!this.#different.get(suspect.region) && !(await this.#isSettled(suspect))) left.push(suspect);
    }
    this.#suspects = left;
  }

  /** Compares a suspect again. True if it has been judged. */
  async #isSettled(suspect: Suspect): Promise<boolean> {
    const { region } = suspect;
    const before = await this.#io.regionState(region);
    if (before === 'out-of-sync') {
      this.#outOfSync.set(region);
      return true;
    }
    const now = await this.#compare(suspect);
    if (now === null) return true;
    // A block that was equal once is not a difference: a write was in flight.
    for (const [at, sum] of suspect.blocks) {
      const found = now.get(at);
      if (found === undefined) suspect.blocks.delete(at);
      else if (found !== sum) suspect.blocks.set(at, CHANGED);
    }
    suspect.comparisons++;
    if (suspect.blocks.size === 0) return true;
    const after = await this.#io.regionState(region);
    if (after === 'out-of-sync') {
      this.#outOfSync.set(region);
      return true;
    }
    if (before === 'quiet' && after === 'quiet') {
      this.#different.set(region);
      return true;
    }
    if (suspect.comparisons < COMPARISONS_MAX) return false;
    const isSteady = [...suspect.blocks.values()].some((sum) => sum !== CHANGED);
    (isSteady ? this.#different : this.#undecided).set(region);
    return true;
  }
}

function* onesOf(bits: RegionBitmap): Generator<number> {
  for (let region = bits.nextOne(0); region >= 0; region = bits.nextOne(region + 1)) yield region;
}

const isWhole = (held: readonly (Uint8Array | null)[]): held is Uint8Array[] => !held.includes(null);

function areEqual([first, ...others]: readonly Uint8Array[]): boolean {
  return others.every((other) => Buffer.compare(first as Uint8Array, other) === 0);
}

/** Blocks that are not the same on all legs, with a checksum of what they hold. */
function differences(held: readonly Uint8Array[]): Map<number, number> {
  const found = new Map<number, number>();
  const length = held[0]?.byteLength ?? 0;
  for (let at = 0; at < length; at += BLOCK_BYTES) {
    const blocks = held.map((bytes) => bytes.subarray(at, at + BLOCK_BYTES));
    if (!areEqual(blocks))
      found.set(
        at,
        blocks.reduce((sum, block) => crc32(block, 0, block.length, sum), 0),
      );
  }
  return found;
}
