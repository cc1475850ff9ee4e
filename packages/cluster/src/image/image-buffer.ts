import type { RegionBitmap } from '@dmlog/bitmap';
import { ShadowImage } from '@dmlog/log/internal';

/**
 * The writer's copy of the image of a clustered log. It tracks what to write next, and up to which position
 * of the state the device has everything. Pure: the caller writes. A FLUSH waits for marks; clears may take
 * their time.
 */
export class ImageBuffer {
  readonly #shadow: ShadowImage;
  #clean: RegionBitmap;
  #hasRecord: boolean;
  /**
   * Position of the state when the write under way was begun; 0 if it does not have all marks up to there.
   */
  #positionOfWrite = 0;
  #marks = 0;
  #clears = 0;

  /**
   * `image` holds what the device holds, except for the header if `hasNewHeader`. `clean` is the state's own
   * bitmap, in the kernel's bit order.
   */
  constructor(image: Uint8Array, blockBytes: number, clean: RegionBitmap, hasNewHeader = false) {
    this.#clean = clean;
    this.#shadow = new ShadowImage(image, clean.regionCount, blockBytes);
    // A store that outdates the header may have read a record whose write has never ended.
    this.#hasRecord = !this.#shadow.adopt(clean, hasNewHeader);
  }

  /** The bytes to write: what was last given to the device. */
  get image(): Uint8Array {
    return this.#shadow.image;
  }

  /** Unit of writes, in bytes. */
  get blockBytes(): number {
    return this.#shadow.blockBytes;
  }

  /** (offset, length) pairs in bytes, {@link runCount} of them: the write under way. */
  get runs(): number[] {
    return this.#shadow.runs;
  }

  get runCount(): number {
    return this.#shadow.runCount;
  }

  /** All marks up to this position of the state are on stable media. */
  get marks(): number {
    return this.#marks;
  }

  /** The image has all clears up to this position. */
  get clears(): number {
    return this.#clears;
  }

  get writing(): boolean {
    return this.#shadow.isWriting;
  }

  /** Nothing is left to write, and nothing is being written. */
  get idle(): boolean {
    const { isWriting, hasMarks, hasClears } = this.#shadow;
    return !isWriting && !hasMarks && !hasClears;
  }

  dirtied(region: number): void {
    this.#shadow.dirtied(region);
  }

  cleaned(region: number): void {
    if (this.#clean.get(region)) this.#shadow.cleaned(region);
  }

  /** The device has the header as it is in {@link image}. */
  get hasHeader(): boolean {
    return this.#shadow.hasHeader;
  }

  /**
   * The header in {@link image} was changed. Call it only while no write is under way. The header's write can
   * wait, as clears can, unless it `isUrgent`.
   */
  hasNewHeader(isUrgent = false): void {
    this.#hasRecord = false;
    this.#shadow.headerChanged(isUrgent);
  }

  /** No further mark counts as durable before the block with this byte was written again. */
  mustWriteAt(offset: number): void {
    this.#shadow.mustWrite(Math.floor(offset / this.blockBytes));
  }

  /** The last change of the header is on stable media. */
  get hasRecord(): boolean {
    return this.#hasRecord;
  }

  /** The image shows this bitmap from now on. It must call clean at least what the image does. */
  follow(clean: RegionBitmap): void {
    this.#clean = clean;
    this.#shadow.cleanedMany(clean);
  }

  /**
   * Advances the positions as far as no unwritten change holds them back. Call after the state has changed.
   */
  advance(position: number): void {
    if (this.#shadow.isWriting || this.#shadow.hasMarks) return;
    this.#marks = position;
    if (!this.#shadow.hasClears) this.#clears = position;
  }

  /**
   * Begins the next write, marks first; false if there is nothing to write or a write is under way. Clears
   * only if `clearsToo`.
   */
  begin(position: number, clearsToo: boolean): boolean {
    const shadow = this.#shadow;
    const begins =
      shadow.beginMarks(this.#clean) || (clearsToo && !shadow.hasMarks && shadow.beginClears(this.#clean));
    if (begins) this.#positionOfWrite = shadow.writesAllMarks ? position : 0;
    return begins;
  }

  /** The write has ended, on stable media or not; what failed is to be written again. */
  written(done: boolean, position: number): void {
    this.#hasRecord ||= done && this.#shadow.isInWrite(0);
    this.#shadow.written(done);
    if (done) this.#marks = Math.max(this.#marks, this.#positionOfWrite);
    this.advance(position);
  }
}
