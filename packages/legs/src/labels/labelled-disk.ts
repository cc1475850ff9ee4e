import { encodeLabel, LABEL_BYTES, LABEL_SLOTS, type Label, type LabelReading, readLabel } from './label.js';

/** The copies of a mirror's log cannot be read or written; the message says why. */
export class CopiesError extends Error {
  override readonly name = 'CopiesError';
  readonly code = 'ERR_LOG_COPIES';
}

/** The first failure among these results, or null. */
export function errorOf(results: readonly PromiseSettledResult<unknown>[]): Error | null {
  return (results.find((result) => result.status === 'rejected')?.reason as Error | undefined) ?? null;
}

/** Like `Promise.all`, but no I/O is under way when it rejects. */
export async function allEnded(transfers: readonly Promise<unknown>[]): Promise<void> {
  const error = errorOf(await Promise.allSettled(transfers));
  if (error !== null) throw error;
}

/** A disk, or the file of a witness. Positions and lengths are whole pages. A transfer that is not whole rejects. */
export interface RawDisk {
  /** For messages. */
  readonly name: string;
  read(target: Uint8Array, position: number): Promise<void>;
  /** On stable media when it resolves. */
  write(source: Uint8Array, position: number): Promise<void>;
  /** Call it when no I/O is under way. Never rejects. */
  close(): Promise<void>;
}

/** Gives zeroed memory that a {@link RawDisk} accepts. */
export type Allocate = (bytes: number) => Uint8Array;

/** Rejects if no slot can be read, or if one cannot and the other has no label. */
export async function labelOn(disk: RawDisk, allocate: Allocate): Promise<LabelReading> {
  const slots = LABEL_SLOTS.map(() => allocate(LABEL_BYTES));
  const reads = await Promise.allSettled(LABEL_SLOTS.map((at, i) => disk.read(slots[i] as Uint8Array, at)));
  const reading = readLabel(slots.map((slot, i) => (reads[i]?.status === 'fulfilled' ? slot : null)));
  const error = errorOf(reads);
  if (reading.kind === 'none' && error !== null) throw error;
  return reading;
}

/** An open disk, with the label that it is known to have. */
export class LabelledDisk {
  readonly disk: RawDisk;
  label: Label;
  #slot: number;
  readonly #allocate: Allocate;

  /** `slot`: the one that has `label`. */
  constructor(disk: RawDisk, { label, slot }: { label: Label; slot: number }, allocate: Allocate) {
    this.disk = disk;
    this.label = label;
    this.#slot = slot;
    this.#allocate = allocate;
  }

  /** Null, and the disk is closed, unless it has a label of this mirror. Never rejects. */
  static async of(
    disk: RawDisk | null,
    { mirror, allocate }: { readonly mirror: string; readonly allocate: Allocate },
  ): Promise<LabelledDisk | null> {
    if (disk === null) return null;
    const reading = await labelOn(disk, allocate).catch(() => null);
    if (reading?.kind === 'label' && reading.label.mirror === mirror)
      return new LabelledDisk(disk, reading, allocate);
    await disk.close();
    return null;
  }

  /** Like {@link of}, for the disk with this id. Another disk may have taken its device number since it was found. */
  static async withId(
    id: string,
    access: Parameters<typeof LabelledDisk.of>[1] & { open(id: string): Promise<RawDisk | null> },
  ): Promise<LabelledDisk | null> {
    const found = await LabelledDisk.of(await access.open(id), access);
    if (found === null || found.label.leg === id) return found;
    await found.disk.close();
    return null;
  }

  /** Writes the other slot. The fields that belong to this disk are not taken from `next`. */
  async write(next: Label, hasOldData = this.label.hasOldData): Promise<void> {
    const { leg, sequence } = this.label;
    const label = { ...next, leg, hasOldData, sequence: sequence + 1 };
    const slot = 1 - this.#slot;
    const bytes = this.#allocate(LABEL_BYTES);
    encodeLabel(bytes, label);
    await this.disk.write(bytes, LABEL_SLOTS[slot] as number);
    this.label = label;
    this.#slot = slot;
  }
}

/** Gives a disk its first label, in both slots. */
export async function writeFirstLabel(disk: RawDisk, label: Label, allocate: Allocate): Promise<void> {
  const labelled = new LabelledDisk(disk, { label, slot: 1 }, allocate);
  await labelled.write(label);
  await labelled.write(label);
}
