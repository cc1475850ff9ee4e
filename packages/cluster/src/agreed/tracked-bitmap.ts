import { RegionBitmap, type RegionBitmapOptions } from '@dmlog/bitmap';

/** Limit on the changed words that are listed. Beyond it, all words count as changed. */
const WORDS_MAX = 1024;

/**
 * Up to this many changed words are searched for a duplicate. Beyond that a set is used. A step of the log
 * changes one or two.
 */
const LINEAR_SEARCH_MAX = 16;

/** A bitmap that remembers which of its words have changed since {@link forgetChanges}. */
export class TrackedBitmap extends RegionBitmap {
  /** The words themselves: region r is bit `r & 31` of word `r >> 5`. Read only. */
  readonly words32: Uint32Array;
  /**
   * The first {@link #count} are words that have changed, each once. Written at every step of the log:
   * nothing is allocated for it.
   */
  readonly #changed: Uint32Array;
  #count = 0;
  /** The changed words as a set, when there are many. */
  #known: Set<number> | null = null;
  #allChanged = true;

  constructor(regionCount: number, options: Omit<RegionBitmapOptions, 'memory'> = {}) {
    super(regionCount, options);
    const { buffer, byteOffset, byteLength } = this.bytes;
    this.words32 = new Uint32Array(buffer, byteOffset, byteLength / Uint32Array.BYTES_PER_ELEMENT);
    this.#changed = new Uint32Array(Math.min(WORDS_MAX, this.words32.length));
  }

  /** How many words may have changed; −1: any of them. */
  get changedCount(): number {
    return this.#allChanged ? -1 : this.#count;
  }

  /** `i` is below {@link changedCount}. Each word comes once. */
  changedWord(i: number): number {
    return this.#changed[i] as number;
  }

  forgetChanges(): void {
    this.#allChanged = false;
    this.#count = 0;
    this.#known = null;
  }

  override set(region: number): boolean {
    const changed = super.set(region);
    if (changed) this.#recordChange(region >>> 5);
    return changed;
  }

  override clear(region: number): boolean {
    const changed = super.clear(region);
    if (changed) this.#recordChange(region >>> 5);
    return changed;
  }

  override fill(value: boolean): void {
    this.#allChanged = true;
    super.fill(value);
  }

  override load(source: Uint8Array): void {
    this.#allChanged = true;
    super.load(source);
  }

  override rebuild(): void {
    this.#allChanged = true;
    super.rebuild();
  }

  override setRange(from: number, to: number): void {
    this.#allChanged = true;
    super.setRange(from, to);
  }

  override clearRange(from: number, to: number): void {
    this.#allChanged = true;
    super.clearRange(from, to);
  }

  override and(other: RegionBitmap): void {
    this.#allChanged = true;
    super.and(other);
  }

  override or(other: RegionBitmap): void {
    this.#allChanged = true;
    super.or(other);
  }

  override andNot(other: RegionBitmap): void {
    this.#allChanged = true;
    super.andNot(other);
  }

  override copyFrom(other: RegionBitmap): void {
    this.#allChanged = true;
    super.copyFrom(other);
  }

  #recordChange(word: number): void {
    if (this.#allChanged || this.#isKnown(word)) return;
    if (this.#count === this.#changed.length) {
      this.#allChanged = true;
      return;
    }
    this.#changed[this.#count++] = word;
    this.#known?.add(word);
  }

  #isKnown(word: number): boolean {
    if (this.#count > LINEAR_SEARCH_MAX) {
      this.#known ??= new Set(this.#changed.subarray(0, this.#count));
      return this.#known.has(word);
    }
    for (let i = 0; i < this.#count; i++) if (this.#changed[i] === word) return true;
    return false;
  }
}
