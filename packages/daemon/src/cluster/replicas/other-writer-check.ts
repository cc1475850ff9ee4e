import type { ImageStore } from '../../devices/opened-store.js';

/** The writer of an image checks this often for other writers. */
const CHECK_MS = 2000;
/** The size of a read of the header: a whole block of any disk, as direct I/O requires. */
export const HEAD_BYTES_MAX = 4096;
/**
 * Covers the header and the mirror's record. Another group writes a different record, because the record
 * names the boot of its node.
 */
const HEADER_BYTES = 512;

/**
 * Detects a second group that writes the same log device. That happens if the tables of two nodes have
 * different uuids. The groups would overwrite each other's marks.
 */
export class OtherWriterCheck {
  readonly #read: Uint8Array;
  #nextCheckMs = 0;
  #isChecking = false;
  #hasFound = false;

  /** `imageBytes`: whole blocks, perhaps few. */
  constructor(allocate: (bytes: number) => Uint8Array, imageBytes: number) {
    this.#read = allocate(Math.min(HEAD_BYTES_MAX, imageBytes));
  }

  /**
   * `written` returns the image once this node has written its header to the device. It returns null during
   * that write, or if another node is the writer. `onFound` is called once.
   */
  tick(nowMs: number, store: ImageStore, written: () => Uint8Array | null, onFound: () => void): void {
    if (store.readAgain === undefined || this.#isChecking || this.#hasFound || nowMs < this.#nextCheckMs)
      return;
    const before = written()?.slice(0, HEADER_BYTES);
    if (before === undefined) return;
    this.#nextCheckMs = nowMs + CHECK_MS;
    this.#isChecking = true;
    store.readAgain(this.#read, (error) => {
      this.#isChecking = false;
      const now = written();
      // This node may have written another header meanwhile.
      if (error !== null || now === null || !beginsWith(now, before) || beginsWith(this.#read, before))
        return;
      this.#hasFound = true;
      onFound();
    });
  }
}

const beginsWith = (bytes: Uint8Array, head: Uint8Array): boolean =>
  head.every((byte, i) => byte === bytes[i]);
