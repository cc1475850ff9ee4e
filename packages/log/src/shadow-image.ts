import { BlockSet, bitmapBytes, type RegionBitmap } from '@dmlog/bitmap';
import {
  adoptHeader,
  BITMAP_OFFSET,
  blockOfRegion,
  collectDifferences,
  imageBytes,
  isCleanIn,
  stageBlock,
} from './image.js';

/** Blocks of clears in one write: a FLUSH that arrives meanwhile waits for it. */
export const CLEAR_BLOCKS_PER_WRITE_MAX = 256;

/**
 * Runs of such blocks in one write. A store writes this many at once, so the FLUSH waits for one latency of
 * the device.
 */
export const CLEAR_RUNS_PER_WRITE_MAX = 16;

/**
 * The image as it was last given to the device, and the blocks that the device still has to get. The owner
 * reports which regions became dirty or clean, and performs the writes.
 *
 * Blocks with marks *must* be written before a FLUSH is answered. Blocks with clears *may* be written when
 * there is time.
 *
 * Invariant: a region that is dirty, and clean in the image, lies in a block that must be written.
 */
export class ShadowImage {
  /** The bytes to write. Changed only while no write is under way. */
  readonly image: Uint8Array;
  readonly blockBytes: number;
  /** (offset, length) pairs in bytes, {@link runCount} of them: what the current write consists of. */
  readonly runs: number[] = [];
  runCount = 0;
  readonly #regionCount: number;
  readonly #must: BlockSet;
  readonly #may: BlockSet;
  /** Blocks of the write under way. */
  readonly #writing: BlockSet;
  #isWriting = false;
  #writesMarks = false;
  #writesAllMarks = false;
  /**
   * The header changes: it goes to the device after all other blocks of `must`. The other way round, a power
   * cut between the two would leave a region count that covers bits which an older, larger log left behind.
   */
  #headerLast = false;

  /** `memory` has room for the image; it holds what the device holds, or will. */
  constructor(memory: Uint8Array, regionCount: number, blockBytes: number) {
    const bytes = imageBytes(regionCount, blockBytes);
    if (memory.byteLength < bytes) {
      throw new RangeError(
        `image memory of ${memory.byteLength} bytes: ${regionCount} regions need ${bytes}`,
      );
    }
    this.image = memory.subarray(0, bytes);
    this.blockBytes = blockBytes;
    this.#regionCount = regionCount;
    const blocks = bytes / blockBytes;
    this.#must = new BlockSet(blocks);
    this.#may = new BlockSet(blocks);
    this.#writing = new BlockSet(blocks);
  }

  get blockCount(): number {
    return this.#must.blockCount;
  }

  get isWriting(): boolean {
    return this.#isWriting;
  }

  /** The last write that began has marks in it, not only clears. */
  get writesMarks(): boolean {
    return this.#writesMarks;
  }

  get isWritingMarks(): boolean {
    return this.#isWriting && this.#writesMarks;
  }

  /** The write under way has every mark of the moment when it began, and the header where that changes. */
  get writesAllMarks(): boolean {
    return this.#writesAllMarks;
  }

  get hasMarks(): boolean {
    return this.#must.size > 0;
  }

  get hasClears(): boolean {
    return this.#may.size > 0;
  }

  /** All other blocks are to be written before the header is. */
  get isHeaderLast(): boolean {
    return this.#headerLast;
  }

  isClean(region: number): boolean {
    return isCleanIn(this.image, region);
  }

  /** The region is not clean any more. */
  dirtied(region: number): void {
    if (isCleanIn(this.image, region)) this.#must.add(blockOfRegion(region, this.blockBytes));
  }

  /** The region is clean now, and the legs were flushed since it was cleared. */
  cleaned(region: number): void {
    if (!isCleanIn(this.image, region)) this.#may.add(blockOfRegion(region, this.blockBytes));
  }

  /** The device has the header as it is in {@link image}. */
  get hasHeader(): boolean {
    return !this.#must.has(0) && !this.#may.has(0) && !(this.#isWriting && this.#writing.has(0));
  }

  /** Block 0 has to be written, or may be: its header has changed. */
  headerChanged(must: boolean): void {
    (must ? this.#must : this.#may).add(0);
  }

  /** The content of this block on the device is unknown. */
  mustWrite(block: number): void {
    this.#must.add(block);
  }

  /** Whether the block waits to be written for the marks that it has. */
  isMustOf(region: number): boolean {
    return this.#must.has(blockOfRegion(region, this.blockBytes));
  }

  /**
   * The image was read from the device. Blocks that differ from `clean` must be written. So must the header,
   * if it changes or `hasNewHeader`; the result says so.
   */
  adopt(clean: RegionBitmap, hasNewHeader = false): boolean {
    this.#headerLast = adoptHeader(this.image, this.#regionCount) || hasNewHeader;
    if (this.#headerLast) this.#must.add(0);
    collectDifferences(this.image, clean.bytes, this.blockBytes, this.#must);
    return this.#headerLast;
  }

  /** Regions became clean, many at once. */
  cleanedMany(clean: RegionBitmap): void {
    collectDifferences(this.image, clean.bytes, this.blockBytes, this.#may);
  }

  /** What is on the device is unknown: every block has to be written. */
  distrust(): void {
    this.image.fill(0);
    this.#headerLast = adoptHeader(this.image, this.#regionCount);
    this.image.fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + bitmapBytes(this.#regionCount));
    this.#must.addAll();
  }

  /** Begins a write of all marks. False if there are none, or a write is under way. */
  beginMarks(clean: RegionBitmap): boolean {
    if (this.#isWriting || this.#must.size === 0) return false;
    const first = this.#headerLast && this.#must.size > 1 ? 1 : 0;
    this.#writesMarks = false;
    this.#writesAllMarks = first === 0;
    for (let block = this.#must.next(first); block >= 0; block = this.#must.next(block + 1))
      this.#stage(block, clean);
    this.#begin();
    return true;
  }

  /**
   * Begins a bounded write of clears. False if there are none, a write is under way, or the header comes
   * first.
   */
  beginClears(clean: RegionBitmap): boolean {
    if (this.#isWriting || this.#may.size === 0 || this.#headerLast) return false;
    this.#writesMarks = false;
    let staged = 0;
    let runs = 0;
    // No block follows −2, so the first block begins a run.
    let last = -2;
    for (let block = this.#may.next(0); block >= 0; block = this.#may.next(block + 1)) {
      if (block !== last + 1) runs++;
      if (runs > CLEAR_RUNS_PER_WRITE_MAX) break;
      this.#stage(block, clean);
      last = block;
      if (++staged === CLEAR_BLOCKS_PER_WRITE_MAX) break;
    }
    this.#writesAllMarks = this.#must.size === 0;
    this.#begin();
    return true;
  }

  /** Whether the write under way, or the one that {@link written} has just ended, has this block. */
  isInWrite(block: number): boolean {
    return this.#writing.has(block);
  }

  /** The next block at or after `from` of that write, or −1. */
  nextInWrite(from: number): number {
    return this.#writing.next(from);
  }

  /** The write has ended: on stable media, or failed, and then nothing is known of its blocks. */
  written(done: boolean): void {
    this.#isWriting = false;
    if (done) this.#headerLast = false;
    else
      for (let block = this.#writing.next(0); block >= 0; block = this.#writing.next(block + 1))
        this.#must.add(block);
    this.#writing.clear();
  }

  /** Copies a block's bits from `clean` into the image. A block of clears may hold marks, too. */
  #stage(block: number, clean: RegionBitmap): void {
    if (this.#must.remove(block)) this.#writesMarks = true;
    this.#may.remove(block);
    stageBlock(this.image, clean.bytes, this.blockBytes, block);
    this.#writing.add(block);
  }

  #begin(): void {
    this.runCount = this.#writing.byteRuns(this.blockBytes, this.runs);
    this.#isWriting = true;
  }
}
