import { RegionBitmap } from '@dmlog/bitmap';
import { type ImageRecord, readHeader, readImageRecord, writeHeader, writeImageRecord } from '@dmlog/log';
import { BITMAP_OFFSET, cachingRecordReader, IMAGE_MAGIC, isComplete } from '@dmlog/log/internal';
import { lengthenImage } from './growth.js';
import { type Allocate, allEnded, CopiesError, type RawDisk } from './labelled-disk.js';
import {
  COPY_BLOCK_BYTES,
  copyBytesOf,
  IMAGE_AT,
  type Layout,
  regionCountOf,
  writtenAtOf,
} from './layout.js';

const CLEAN_BLOCK = new Uint8Array(COPY_BLOCK_BYTES).fill(0xff);

/** Bytes and where they belong on a leg. */
export interface Piece {
  readonly bytes: Uint8Array;
  readonly position: number;
  /** It has to be stored before the other pieces, which may clean a region that it records as written. */
  readonly isFirst?: boolean;
}

export async function writePieces(disk: RawDisk, pieces: readonly Piece[]): Promise<void> {
  const write = ({ bytes, position }: Piece): Promise<void> => disk.write(bytes, position);
  if (pieces.length === 1) return await write(pieces[0] as Piece);
  const first = pieces.filter(({ isFirst }) => isFirst);
  if (first.length > 0) await allEnded(first.map(write));
  await allEnded(pieces.filter(({ isFirst }) => !isFirst).map(write));
}

/**
 * For a region that a write of the log makes dirty: true if the kernel is about to write it. False if it is
 * only in doubt, as all regions are after the log has lost its state.
 */
export type IsMarked = (region: number) => boolean;

/** What one write of the log changes. */
export interface CopyChange {
  readonly pieces: readonly Piece[];
  /** Regions that are about to get their first write. */
  readonly fresh: readonly number[];
  /** Some region counts as written from now on. */
  readonly hasNewRegions: boolean;
}

/** What `LogCopies` keeps equal on all its disks. {@link CopyContent} says what the members mean. */
export interface LogContent extends Pick<CopyContent, 'image' | 'record' | 'pieces' | 'takeDue' | 'apply'> {
  readonly written: RegionBitmap | null;
  readonly sectors?: number;
  /** All are of the same class. */
  merge(others: readonly LogContent[], earlier?: LogContent): Piece[];
}

/**
 * What a copy of the log holds: the image, and the regions that were ever dirty on it. A region is dirty before
 * it is written, so the others hold no data (rule: ever dirty means written).
 *
 * A dirty region counts as written. So its bit is stored only before its clear, and a mark costs one block.
 */
export class CopyContent {
  readonly image: Uint8Array;
  /** The length in the record. An interrupted growth leaves the layout longer. */
  sectors: number;
  readonly #written: Uint8Array;
  /** Offsets of the blocks of {@link #written} that the copies lack. */
  readonly #due = new Set<number>();
  readonly #layout: Layout;
  readonly #readRecord = cachingRecordReader();

  constructor(layout: Layout, allocate: Allocate) {
    this.#layout = layout;
    this.sectors = layout.lengthSectors;
    this.image = allocate(copyBytesOf(layout));
    this.#written = allocate(copyBytesOf(layout));
  }

  /** Rejects if the copy cannot be read, or is damaged. */
  static async on(disk: RawDisk, layout: Layout, allocate: Allocate): Promise<CopyContent> {
    const content = new CopyContent(layout, allocate);
    await allEnded(content.pieces.map(({ bytes, position }) => disk.read(bytes, position)));
    if (readHeader(content.image).magic !== IMAGE_MAGIC || readImageRecord(content.image) === null)
      throw new CopiesError(`the copy of the log on ${disk.name} is damaged`);
    if (content.record.targetSectors > layout.lengthSectors)
      throw new CopiesError(`the copy of the log on ${disk.name} is longer than its label`);
    content.sectors = content.record.targetSectors;
    return content;
  }

  /** The same log in a longer layout, with the bits of that length. Its header and record stay. */
  lengthened(layout: Layout, sectors: number, allocate: Allocate): CopyContent {
    const next = new CopyContent(layout, allocate);
    const { written } = this;
    next.sectors = this.sectors;
    next.#written.set(written.bytes, BITMAP_OFFSET);
    next.image.set(this.image);
    lengthenImage(next.image, sectors, (region) => written.get(region));
    next.image.set(this.image.subarray(0, BITMAP_OFFSET));
    return next;
  }

  /** Records the length for which {@link lengthened} has made the bits, and returns what has changed. */
  recordLength(targetSectors: number): Piece[] {
    this.sectors = targetSectors;
    const regionCount = this.#regionCount;
    writeHeader(this.image, regionCount);
    writeImageRecord(this.image, { ...this.record, targetSectors, regionCount });
    return [this.#imagePiece(0, COPY_BLOCK_BYTES)];
  }

  get #regionCount(): number {
    return Math.ceil(this.sectors / this.#layout.regionSectors);
  }

  get record(): ImageRecord {
    return this.#readRecord(this.image) as ImageRecord;
  }

  /** The whole content. */
  get pieces(): Piece[] {
    const { byteLength } = this.image;
    return [this.#writtenPiece(0, byteLength), this.#imagePiece(0, byteLength)];
  }

  get written(): RegionBitmap {
    const bitmap = new RegionBitmap(this.#regionCount);
    bitmap.load(this.#written.subarray(BITMAP_OFFSET));
    return bitmap;
  }

  /** The regions that the image calls dirty are written from now on. */
  recordDirtyAsWritten(): void {
    this.#recordDirty(0, this.image.byteLength, null);
  }

  /**
   * Takes in the other copies of the same epoch, and returns what makes all of them equal to this one.
   *
   * Copies differ only by a write that was never acknowledged. Where they do, the copy that shows more as
   * clean or complete wins. The log then writes what it needs again, and never relies on a mark that one copy
   * lacks.
   *
   * @param before what this process knew. A lost node's late write may have undone some of it.
   */
  merge(others: readonly CopyContent[], before?: CopyContent): Piece[] {
    const pieces: Piece[] = [];
    for (let from = 0; from < this.image.byteLength; from += COPY_BLOCK_BYTES) {
      const to = from + COPY_BLOCK_BYTES;
      let [hasImage, hasWritten] = [true, true];
      const earlier = before !== undefined && from < before.image.byteLength ? before : undefined;
      const halfMarked = this.#halfMarked(others, earlier, from);
      for (const other of others) {
        hasImage = !mergeImageBlock(this, other, from) && hasImage;
        hasWritten = !orInto(this.#written, other.#written, Math.max(from, BITMAP_OFFSET), to) && hasWritten;
      }
      if (from === 0) this.sectors = this.record.targetSectors;
      for (const [word, bits] of halfMarked) (wordsOf(this.image)[word] as number) &= ~bits;
      hasImage &&= halfMarked.length === 0;
      if (Buffer.compare(this.image.subarray(from, to), CLEAN_BLOCK) !== 0) this.#recordDirty(from, to, null);
      if (earlier !== undefined && hasMoreBits(earlier.#written, this.#written, from, to))
        hasWritten = !orInto(this.#written, earlier.#written, from, to);
      if (!hasWritten) pieces.push(this.#writtenPiece(from, to));
      if (!hasImage) pieces.push(this.#imagePiece(from, to));
    }
    return pieces;
  }

  /**
   * Words and bits of the regions in this block that some copy calls clean, and that not all know as written. A leg
   * may have missed their first mark, or have got only the first part of a whole copy. It was not made equal there,
   * so they have to be copied.
   */
  #halfMarked(
    others: readonly CopyContent[],
    earlier: CopyContent | undefined,
    from: number,
  ): (readonly [number, number])[] {
    const [start, to] = [Math.max(from, BITMAP_OFFSET), from + COPY_BLOCK_BYTES];
    const known = earlier === undefined ? others : [...others, earlier];
    if (known.every((other) => isSame(this.#written, other.#written, start, to))) return [];
    const before = earlier === undefined ? null : wordsOf(earlier.#written);
    const copies = [this, ...others].map((one) => [wordsOf(one.image), wordsOf(one.#written)] as const);
    const found: (readonly [number, number])[] = [];
    for (let word = start / 4; word < to / 4; word++) {
      let [written, unwritten, clean] = [before?.[word] ?? 0, 0, 0];
      for (const [cleanWords, writtenWords] of copies) {
        written |= writtenWords[word] as number;
        unwritten |= ~(writtenWords[word] as number);
        clean |= cleanWords[word] as number;
      }
      const unmarked = clean & unwritten;
      if ((written & unmarked) !== 0) found.push([word, written & unmarked]);
    }
    return found;
  }

  /** Makes all regions dirty that were ever written, and returns what has changed. */
  doubtWritten(): Piece[] {
    const [clean, written] = [wordsOf(this.image), wordsOf(this.#written)];
    let hasChanged = false;
    for (let word = BITMAP_OFFSET / 4; word < clean.length; word++) {
      hasChanged ||= ((clean[word] as number) & (written[word] as number)) !== 0;
      (clean[word] as number) &= ~(written[word] as number);
    }
    return hasChanged ? [this.#imagePiece(0, this.image.byteLength)] : [];
  }

  /** What every copy needs before {@link apply}, if that cleans regions for the first time. */
  takeDue(image: Uint8Array, runs: readonly number[], count: number): Piece[] {
    const pieces: Piece[] = [];
    for (let run = 0; run < count && this.#due.size > 0; run++) {
      const start = runs[2 * run] as number;
      for (let from = start; from < start + (runs[2 * run + 1] as number); from += COPY_BLOCK_BYTES) {
        const to = from + COPY_BLOCK_BYTES;
        if (!this.#due.has(from) || !hasMoreBits(image, this.image, from, to)) continue;
        this.#due.delete(from);
        pieces.push(this.#writtenPiece(from, to));
      }
    }
    return pieces;
  }

  /** Takes in `count` pairs of offset and length of the log's image. */
  apply(image: Uint8Array, runs: readonly number[], count: number, isMarked: IsMarked): CopyChange {
    const pieces: Piece[] = [];
    const fresh: number[] = [];
    let hasNewRegions = false;
    const onNew = (region: number): void => {
      hasNewRegions = true;
      if (isMarked(region)) fresh.push(region);
    };
    for (let run = 0; run < count; run++) {
      const from = runs[2 * run] as number;
      const to = from + (runs[2 * run + 1] as number);
      this.image.set(image.subarray(from, to), from);
      pieces.push(this.#imagePiece(from, to));
      this.#recordDirty(from, to, onNew);
    }
    return { pieces, fresh, hasNewRegions };
  }

  /** Finds the regions in these bytes of the image that are dirty for the first time. */
  #recordDirty(from: number, to: number, onNew: ((region: number) => void) | null): void {
    const [clean, written] = [wordsOf(this.image), wordsOf(this.#written)];
    const first = BITMAP_OFFSET / 4;
    const regionCount = this.#regionCount;
    const end = Math.min(to / 4, first + Math.ceil(regionCount / 32));
    for (let word = Math.max(from / 4, first); word < end; word++) {
      const left = regionCount - (word - first) * 32;
      const bits = ~((clean[word] as number) | (written[word] as number)) & (left < 32 ? 2 ** left - 1 : -1);
      if (bits === 0) continue;
      this.#due.add(4 * word - ((4 * word) % COPY_BLOCK_BYTES));
      (written[word] as number) |= bits;
      for (let bit = 0; onNew !== null && bit < 32; bit++)
        if ((bits >>> bit) & 1) onNew((word - first) * 32 + bit);
    }
  }

  #imagePiece(from: number, to: number): Piece {
    return { bytes: this.image.subarray(from, to), position: IMAGE_AT + from };
  }

  #writtenPiece(from: number, to: number): Piece {
    return {
      bytes: this.#written.subarray(from, to),
      position: writtenAtOf(this.#layout) + from,
      isFirst: true,
    };
  }
}

/**
 * The log of a new mirror. `empty`: no region was written. `full`: all were, and the legs are equal. `unequal`: the
 * first leg has to be copied to the others. `now`: seconds since 1970.
 */
export function firstContent(
  layout: Layout,
  legs: readonly { readonly identity: string; readonly name: string }[],
  { state, now }: { readonly state: 'empty' | 'full' | 'unequal'; readonly now: number },
  allocate: Allocate,
): CopyContent {
  const content = new CopyContent(layout, allocate);
  const regionCount = regionCountOf(layout);
  if (state !== 'empty') content.recordDirtyAsWritten();
  if (state !== 'unequal') {
    const end = BITMAP_OFFSET + (regionCount >>> 3);
    content.image.fill(0xff, BITMAP_OFFSET, end).fill(2 ** (regionCount & 7) - 1, end, end + 1);
  }
  writeHeader(content.image, regionCount);
  const devices = legs.map((leg, i) => {
    const isNew = i > 0 && state === 'unequal';
    const place = { deviceNumber: null, sequence: null, offsetSectors: layout.dataOffsetSectors };
    return { ...leg, ...place, staleSince: isNew ? now : null, isNew };
  });
  writeImageRecord(content.image, {
    ...{ targetSectors: layout.lengthSectors, regionSizeSectors: layout.regionSectors, regionCount },
    ...{ madeByNosync: true, tracksLegs: true, devices, inTable: devices.length, boot: null },
  });
  return content;
}

/** Takes in one block of another copy's image, as {@link CopyContent.merge} says. True if the two differed. */
export function mergeImageBlock(own: LogContent, other: LogContent, from: number): boolean {
  const headDiffers = from === 0 && !isSame(own.image, other.image, 0, BITMAP_OFFSET);
  if (headDiffers && outranks(other.record, own.record))
    own.image.set(other.image.subarray(0, BITMAP_OFFSET));
  return (
    orInto(own.image, other.image, Math.max(from, BITMAP_OFFSET), from + COPY_BLOCK_BYTES) || headDiffers
  );
}

const wordsOf = (bytes: Uint8Array): Int32Array =>
  new Int32Array(bytes.buffer, bytes.byteOffset, bytes.byteLength / 4);

const isSame = (a: Uint8Array, b: Uint8Array, from: number, to: number): boolean =>
  Buffer.compare(a.subarray(from, to), b.subarray(from, to)) === 0;

/** True if the two differed. */
function orInto(target: Uint8Array, source: Uint8Array, from: number, to: number): boolean {
  if (isSame(target, source, from, to)) return false;
  const [own, other] = [wordsOf(target), wordsOf(source)];
  for (let word = from / 4; word < to / 4; word++) (own[word] as number) |= other[word] as number;
  return true;
}

/** Whether `a` has a region's bit in these bytes that `b` lacks. */
function hasMoreBits(a: Uint8Array, b: Uint8Array, from: number, to: number): boolean {
  if (isSame(a, b, from, to)) return false;
  const [own, other] = [wordsOf(a), wordsOf(b)];
  for (let word = Math.max(from, BITMAP_OFFSET) / 4; word < to / 4; word++)
    if (((own[word] as number) & ~(other[word] as number)) !== 0) return true;
  return false;
}

/** All nodes must read the same length from the copies of an interrupted growth. */
const outranks = (one: ImageRecord, other: ImageRecord): boolean =>
  (claimsOf(one) - claimsOf(other) || one.targetSectors - other.targetSectors) > 0;

const claimsOf = ({ devices, tracksLegs }: ImageRecord): number =>
  2 * devices.filter(isComplete).length + (tracksLegs === true ? 1 : 0);
