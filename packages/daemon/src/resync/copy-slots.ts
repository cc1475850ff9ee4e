import { alignedBuffer } from '../device/aligned.js';

/** The most that one read or write of the copier carries. */
export const BUFFER_BYTES_MAX = 2 ** 20;
/** Copies of all mirrors that may be under way. Each holds a buffer, and threads of the pool. */
const SLOTS = 16;
/** So many of them are kept for regions that the kernel waits for. */
const URGENT_SLOTS = 8;

/** Bounds the copies of a daemon, and so their memory. */
export class CopySlots {
  /** Buffers are made when they are first needed, and kept. */
  readonly #spare: Uint8Array[] = [];
  readonly #waiting = new Set<() => void>();
  #taken = 0;

  /**
   * A buffer for a copy of `bytes`, which may be shorter than that. Null: all slots are taken, and `onFree` is
   * called once when a slot was given back.
   */
  take(bytes: number, isUrgent: boolean, onFree: () => void): Uint8Array | null {
    if (this.#taken >= (isUrgent ? SLOTS : SLOTS - URGENT_SLOTS)) {
      this.#waiting.add(onFree);
      return null;
    }
    const size = Math.min(bytes, BUFFER_BYTES_MAX);
    const spare = this.#spare.pop();
    const buffer = spare !== undefined && spare.byteLength >= size ? spare : alignedBuffer(size);
    this.#taken++;
    return buffer;
  }

  /** Mirrors that wait get the slot in the order in which they have asked. */
  give(buffer: Uint8Array): void {
    this.#taken--;
    this.#spare.push(buffer);
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const onFree of waiting) onFree();
  }
}
