/**
 * A log device that has one of several copies of a bare mirror's log.
 *
 * | from         | holds                                                                                     |
 * | 0            | the image, with a version in its header that the kernel and older daemons refuse          |
 * | end − 16 KiB | the two slots of a label. Its legs are the log devices, and its layout means nothing      |
 * | end − 8 KiB  | the roster                                                                                |
 *
 * The end is the largest power of two that the device reached when it got the label. The 4 KiB before it belong
 * to the findings of bare legs.
 */

import { crc32 } from '@dmlog/bitmap';
import { writeHeader } from '@dmlog/log';
import { isCopyImage, toCopyImage, toPlainImage } from '@dmlog/log/internal';
import { ID_BYTES, LABEL_SLOTS, type Label } from '../labels/label.js';
import {
  type Allocate,
  CopiesError,
  labelOn,
  type RawDisk,
  writeFirstLabel,
} from '../labels/labelled-disk.js';
import { COPY_BLOCK_BYTES, IMAGE_AT } from '../labels/layout.js';

export const LOG_DEVICE_BYTES_MIN = 1 << 20;
export const LOG_DEVICES_MAX = 4;

const TAIL_BYTES = 4 * COPY_BLOCK_BYTES;

/** The bytes that an image has on a device of this size. */
export const roomOn = (sizeBytes: number): number => 2 ** Math.floor(Math.log2(sizeBytes)) - TAIL_BYTES;

/**
 * The log devices that the operator wants. Any node may write it, as it never decides which copy is trusted.
 *
 * | offset | size | field    | note                          |
 * |      0 |    8 | magic    | "DMLGCOPY"                    |
 * |      8 |    4 | crc      | CRC-32 of bytes 12…511        |
 * |     12 |    4 | sequence | the highest of all counts     |
 * |     16 |    4 | count    |                               |
 * |     32 | 16·n | id       | as in that device's own label |
 */
export interface Roster {
  readonly sequence: number;
  readonly ids: readonly string[];
}

const ROSTER_MAGIC = 'DMLGCOPY';
const AT = { crc: 8, sequence: 12, count: 16, ids: 32, end: 512 } as const;
const ROSTER_IDS_MAX = (AT.end - AT.ids) / ID_BYTES;

/** Shows a log device as `LogCopies` expects a leg. The image reads and is written as that of any log. */
export class CopyDisk implements RawDisk {
  readonly name: string;
  readonly roomBytes: number;
  readonly #disk: RawDisk;
  readonly #allocate: Allocate;
  readonly #head: Uint8Array;
  /** It still has the header of a log without copies. */
  #isPlain = false;

  constructor(disk: RawDisk, roomBytes: number, allocate: Allocate) {
    this.name = disk.name;
    this.roomBytes = roomBytes;
    this.#disk = disk;
    this.#allocate = allocate;
    this.#head = allocate(COPY_BLOCK_BYTES);
  }

  /**
   * Null: the device has no copy. Rejects if it cannot be read. The caller closes `disk` in both cases.
   *
   * @param mayBePlain accepts a device with a plain header, if its label is of epoch 1.
   */
  static async on(
    disk: RawDisk,
    { sizeBytes, mayBePlain }: { readonly sizeBytes: number; readonly mayBePlain: boolean },
    allocate: Allocate,
  ): Promise<{ readonly disk: CopyDisk; readonly label: Label } | null> {
    const head = allocate(COPY_BLOCK_BYTES);
    if (sizeBytes >= LOG_DEVICE_BYTES_MIN) await disk.read(head, 0);
    const isPlain = !isCopyImage(head);
    if (isPlain && !mayBePlain) return null;
    for (let size = sizeBytes; size >= LOG_DEVICE_BYTES_MIN; size /= 2) {
      const copy = new CopyDisk(disk, roomOn(size), allocate);
      const reading = await labelOn(copy, allocate);
      if (reading.kind === 'none') continue;
      copy.#isPlain = isPlain;
      const isCopy = reading.kind === 'label' && (!isPlain || reading.label.epoch === 1);
      return isCopy ? { disk: copy, label: reading.label } : null;
    }
    return null;
  }

  async read(target: Uint8Array, position: number): Promise<void> {
    await this.#disk.read(target, this.#placeOf(position, target));
    if (position === IMAGE_AT) toPlainImage(target);
  }

  async write(source: Uint8Array, position: number): Promise<void> {
    const at = this.#placeOf(position, source);
    // Before any epoch: from then on this copy can become outdated, and no older daemon may trust it.
    if (this.#isPlain && at > 0) {
      await this.#disk.read(this.#head, 0);
      await this.#writeHead();
    }
    if (at > 0) return this.#disk.write(source, at);
    if (source.byteLength > COPY_BLOCK_BYTES)
      await this.#disk.write(source.subarray(COPY_BLOCK_BYTES), COPY_BLOCK_BYTES);
    this.#head.set(source.subarray(0, COPY_BLOCK_BYTES));
    await this.#writeHead();
  }

  close(): Promise<void> {
    return this.#disk.close();
  }

  /** Gives the device its first label. That of epoch 1 leaves the image as it is, as a live table may use it. */
  async format(label: Label, roster: Roster): Promise<void> {
    await writeFirstLabel(this, label, this.#allocate);
    await this.writeRoster(roster);
    if (label.epoch > 0) return;
    writeHeader(this.#head.fill(0), 0);
    await this.#writeHead();
  }

  /** Null: it is damaged. */
  async readRoster(): Promise<Roster | null> {
    const bytes = this.#allocate(COPY_BLOCK_BYTES);
    await this.#disk.read(bytes, this.#rosterAt);
    const block = Buffer.from(bytes.buffer, bytes.byteOffset, AT.end);
    const count = block.readUInt32LE(AT.count);
    if (block.toString('latin1', 0, AT.crc) !== ROSTER_MAGIC || count > ROSTER_IDS_MAX) return null;
    if (block.readUInt32LE(AT.crc) !== crc32(bytes, AT.sequence, AT.end)) return null;
    const idAt = (i: number): string =>
      block.toString('hex', AT.ids + i * ID_BYTES, AT.ids + (i + 1) * ID_BYTES);
    return {
      sequence: block.readUInt32LE(AT.sequence),
      ids: Array.from({ length: count }, (_, i) => idAt(i)),
    };
  }

  writeRoster({ sequence, ids }: Roster): Promise<void> {
    const bytes = this.#allocate(COPY_BLOCK_BYTES);
    const block = Buffer.from(bytes.buffer, bytes.byteOffset, AT.end);
    block.write(ROSTER_MAGIC, 'latin1');
    block.writeUInt32LE(sequence, AT.sequence);
    block.writeUInt32LE(ids.length, AT.count);
    block.write(ids.join(''), AT.ids, 'hex');
    block.writeUInt32LE(crc32(bytes, AT.sequence, AT.end), AT.crc);
    return this.#disk.write(bytes, this.#rosterAt);
  }

  get #rosterAt(): number {
    return this.roomBytes + LABEL_SLOTS.length * COPY_BLOCK_BYTES;
  }

  async #writeHead(): Promise<void> {
    toCopyImage(this.#head);
    await this.#disk.write(this.#head, 0);
    this.#isPlain = false;
  }

  #placeOf(position: number, { byteLength }: Uint8Array): number {
    if (position < IMAGE_AT) return this.roomBytes + LABEL_SLOTS.indexOf(position) * COPY_BLOCK_BYTES;
    if (position - IMAGE_AT + byteLength <= this.roomBytes) return position - IMAGE_AT;
    throw new CopiesError(`${this.name} has room for a log of ${this.roomBytes} bytes only`);
  }
}

/** The mirror's name as a label can hold it. */
export const labelNameOf = (name: string): string => name.replace(/[^\w#+\-.:=@]|^[-.]/g, '_');

/** The label of a log device that has never been a member. `mirror` is the id that all copies share. */
export const blankLabel = (own: Pick<Label, 'mirror' | 'leg' | 'name' | 'isClustered'>): Label => ({
  ...{ dataOffsetSectors: 8192, lengthSectors: 8, regionSectors: 8, hasOldData: false },
  ...{ sequence: 0, epoch: 0, settled: 0, tags: [], legs: [] },
  ...{ witness: null, witnessSince: 0, witnessDevice: null, owner: null },
  ...{ mirror: own.mirror, leg: own.leg, name: labelNameOf(own.name), isClustered: own.isClustered },
});
