import { IMAGE_AT, LABEL_SLOTS, type Label, legBytesOf, readLabel, writtenAtOf } from '@dmlog/legs/internal';
import { type ImageRecord, isCleanIn, readImageRecord } from '@dmlog/log';
import { Disk } from '../dead-legs/disk.js';
import { BLOCKS, EMPTY } from '../legs.js';
import { PAGE_BYTES, Pages, SECTOR_BYTES } from '../system/pages.js';
import type { LabelParameters } from './parameters.js';

/** In place of a write's number: what a disk held before it became a leg. `EMPTY` is zeros. */
export const OLD_DATA = EMPTY + 1;

const LABELS = new WeakMap<Pages, { readonly version: number; readonly label: Label | null }>();

/** The label that these bytes have now. */
export function labelIn(pages: Pages): Label | null {
  const known = LABELS.get(pages);
  if (known?.version === pages.version) return known.label;
  const reading = readLabel(LABEL_SLOTS.map((at) => pages.at(at)));
  const label = reading.kind === 'label' ? reading.label : null;
  LABELS.set(pages, { version: pages.version, label });
  return label;
}

/** A disk that nothing but its label identifies. A region is one page. */
export class LabelledDisk extends Disk {
  override readonly attributes: Readonly<Record<string, string>>;
  readonly sizeBytes: number;
  /** The slots of the label. Only data passes the cache. */
  readonly slots = new Pages();
  /** All else outside of the data. */
  readonly #head = new Pages();
  readonly #parameters: LabelParameters;
  #record: { readonly version: number; readonly record: ImageRecord | null } | null = null;

  constructor(name: string, parameters: LabelParameters, content: number) {
    super(name, parameters.regionCount, content, parameters.haveCaches);
    this.#parameters = parameters;
    this.sizeBytes = legBytesOf(parameters.layout);
    this.attributes = { size: `${this.sizeBytes / SECTOR_BYTES}` };
  }

  get label(): Label | null {
    return labelIn(this.slots);
  }

  /** Grows with every change of the label or the copy of the log. */
  get version(): number {
    return this.slots.version + this.#head.version;
  }

  /** Of its copy of the log. */
  get record(): ImageRecord | null {
    const { version } = this.#head;
    if (this.#record?.version !== version)
      this.#record = { version, record: readImageRecord(this.#head.at(IMAGE_AT)) };
    return this.#record.record;
  }

  /** With which it would start the mirror. */
  get regionCount(): number {
    return this.record?.regionCount ?? this.#parameters.regionCount;
  }

  /** A growth makes its new regions clean. */
  isClean(region: number): boolean {
    return region >= this.regionCount || isCleanIn(this.#head.at(IMAGE_AT), region);
  }

  /** By the format, a dirty region counts as written too. */
  isWritten(region: number): boolean {
    return !this.isClean(region) || isCleanIn(this.#head.at(writtenAtOf(this.#parameters.layout)), region);
  }

  /** Null: the page holds no data. */
  regionAt(position: number): number | null {
    const { layout, regionCount } = this.#parameters;
    const region = (position - layout.dataOffsetSectors * SECTOR_BYTES) / PAGE_BYTES;
    return region >= 0 && region < regionCount ? region : null;
  }

  readPage(position: number): Uint8Array {
    const region = this.regionAt(position);
    if (region === null) return this.#pagesAt(position).at(position);
    const page = new Uint32Array(PAGE_BYTES / 4);
    for (let i = 0; i < BLOCKS; i++) page[i] = (this.visible[region * BLOCKS + i] as number) - EMPTY;
    return new Uint8Array(page.buffer);
  }

  /** Past the cache, which keeps what else it has. `lands` is asked for each sector or block. */
  writePage(position: number, source: Uint8Array, lands: () => boolean): void {
    const region = this.regionAt(position);
    if (region === null) return this.#pagesAt(position).write(position, source, lands);
    for (const [i, value] of new Uint32Array(source.slice(0, 4 * BLOCKS).buffer).entries())
      if (lands())
        for (const blocks of [this.visible, this.durable]) blocks[region * BLOCKS + i] = value + EMPTY;
  }

  #pagesAt(position: number): Pages {
    return LABEL_SLOTS.includes(position) ? this.slots : this.#head;
  }
}
