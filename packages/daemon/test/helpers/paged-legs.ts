import { type CopyJob, copyRange, type LegIo } from '@dmlog/block-device/internal';

export const PAGE = 4096;
export const PAGES = 8;

/** Eight pages, filled with one byte. A bad page cannot be read until it is written. */
export class Leg implements LegIo {
  readonly place: LegIo['place'];
  readonly data: Uint8Array;
  readonly bad: Set<number>;
  failsWrites = false;

  constructor(name: string, fill: number, ...bad: number[]) {
    this.place = { name, deviceNumber: `8:${fill}`, offsetSectors: 0 };
    this.data = new Uint8Array(PAGES * PAGE).fill(fill);
    this.bad = new Set(bad);
  }

  /** The first byte of each page. */
  get pages(): string {
    return Array.from({ length: PAGES }, (_, page) => this.data[page * PAGE]).join('');
  }

  #badIn(position: number, length: number): number[] {
    return [...this.bad].filter((page) => page * PAGE >= position && page * PAGE < position + length);
  }

  async read(target: Uint8Array, position: number): Promise<void> {
    target.fill(9);
    if (this.#badIn(position, target.length).length > 0) throw new Error('EIO');
    target.set(this.data.subarray(position, position + target.length));
  }

  async write(source: Uint8Array, position: number): Promise<void> {
    if (this.failsWrites) throw new Error('EIO');
    this.data.set(source, position);
    for (const page of this.#badIn(position, source.length)) this.bad.delete(page);
  }

  async close(): Promise<void> {}
}

export async function copy(
  sources: Leg[],
  others: Leg[],
  more: Partial<CopyJob> = {},
  length = PAGES * PAGE,
) {
  const rewritten: string[] = [];
  const job: CopyJob = {
    legs: [...sources, ...others],
    sources,
    buffer: new Uint8Array(4 * PAGE),
    isAborted: () => false,
    onRewritten: (leg, source, range) =>
      rewritten.push(
        `${leg.place.name} from ${source.place.name} at ${range.from / PAGE}+${range.length / PAGE}`,
      ),
    ...more,
  };
  return { failure: await copyRange(job, { from: 0, length }), rewritten };
}
