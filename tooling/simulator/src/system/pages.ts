export const PAGE_BYTES = 4096;
/** Written whole or not at all. */
export const SECTOR_BYTES = 512;

const ZEROS = new Uint8Array(PAGE_BYTES);

/** Bytes, most of which are zeros. */
export class Pages {
  /** Grows with every change. */
  version = 0;
  readonly #pages = new Map<number, Uint8Array>();

  /** Valid until the next write. */
  at(position: number): Uint8Array {
    return this.#pages.get(position) ?? ZEROS;
  }

  /** Writes the sectors of one page for which `lands` is true. */
  write(position: number, source: Uint8Array, lands: () => boolean = () => true): void {
    if (Buffer.compare(source, this.at(position)) === 0) return;
    const page = this.at(position).slice();
    for (let at = 0; at < PAGE_BYTES; at += SECTOR_BYTES)
      if (lands()) page.set(source.subarray(at, at + SECTOR_BYTES), at);
    this.#pages.set(position, page);
    this.version++;
  }

  /** The same for all pages of `other`. */
  copyFrom(other: Pages, lands?: () => boolean): void {
    for (const [position, page] of other.#pages) this.write(position, page, lands);
  }
}
