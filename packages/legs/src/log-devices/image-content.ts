import {
  type ImageRecord,
  imageBytes,
  judgeHeader,
  readHeader,
  readImageRecord,
  recordFault,
} from '@dmlog/log';
import { type CopyChange, type LogContent, mergeImageBlock, type Piece } from '../labels/copy-content.js';
import { type Allocate, CopiesError, type RawDisk } from '../labels/labelled-disk.js';
import { COPY_BLOCK_BYTES, IMAGE_AT } from '../labels/layout.js';

const NO_RECORD: ImageRecord = {
  ...{ targetSectors: 0, regionSizeSectors: 0, regionCount: 0, madeByNosync: false },
  ...{ devices: [], legs: [], inTable: 0, boot: null },
};

/** What a log device holds: the image alone. It may lack a record, and grows with its mirror. */
export class ImageContent implements LogContent {
  image: Uint8Array;
  readonly written = null;
  readonly #allocate: Allocate;

  private constructor(image: Uint8Array, allocate: Allocate) {
    this.image = image;
    this.#allocate = allocate;
  }

  /** Reads all that the header counts, and `bytes` at least. Rejects if the copy cannot be read, or is damaged. */
  static async on(disk: RawDisk, bytes: number, allocate: Allocate): Promise<ImageContent> {
    let image = allocate(Math.max(bytes, COPY_BLOCK_BYTES));
    await disk.read(image, IMAGE_AT);
    const verdict = judgeHeader(readHeader(image));
    const fault = verdict.kind === 'refused' ? verdict.reason : recordFault(image);
    if (fault !== null) throw new CopiesError(`${disk.name}: ${fault}`);
    const counted = imageBytes(verdict.kind === 'known' ? verdict.regionCount : 0, COPY_BLOCK_BYTES);
    if (counted > image.byteLength) {
      image = allocate(counted);
      await disk.read(image, IMAGE_AT);
    }
    return new ImageContent(image, allocate);
  }

  get record(): ImageRecord {
    return readImageRecord(this.image) ?? NO_RECORD;
  }

  get pieces(): Piece[] {
    return [this.#piece(0, this.image.byteLength)];
  }

  merge(others: readonly LogContent[]): Piece[] {
    for (const { image } of others) {
      if (image.byteLength <= this.image.byteLength) continue;
      const longer = this.#allocate(image.byteLength);
      longer.set(image);
      longer.set(this.image);
      this.image = longer;
    }
    const pieces: Piece[] = [];
    for (let from = 0; from < this.image.byteLength; from += COPY_BLOCK_BYTES) {
      const differs = others.map(
        (other) => from >= other.image.byteLength || mergeImageBlock(this, other, from),
      );
      if (differs.includes(true)) pieces.push(this.#piece(from, from + COPY_BLOCK_BYTES));
    }
    return pieces;
  }

  takeDue(): Piece[] {
    return [];
  }

  apply(image: Uint8Array, runs: readonly number[], count: number): CopyChange {
    const pieces: Piece[] = [];
    for (let run = 0; run < count; run++) {
      const from = runs[2 * run] as number;
      const to = from + (runs[2 * run + 1] as number);
      this.image.set(image.subarray(from, to), from);
      pieces.push(this.#piece(from, to));
    }
    return { pieces, fresh: [], hasNewRegions: false };
  }

  #piece(from: number, to: number): Piece {
    return { bytes: this.image.subarray(from, to), position: IMAGE_AT + from };
  }
}
