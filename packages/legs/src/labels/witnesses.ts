import type { Label } from './label.js';
import { type Allocate, CopiesError, LabelledDisk, type RawDisk, writeFirstLabel } from './labelled-disk.js';

export interface WitnessAccess {
  readonly mirror: string;
  /** The id under which this machine is the witness of a mirror that is not clustered. */
  readonly machine: string;
  /** The leg or the witness device with this id. Null: it is not there. Never rejects. */
  open(id: string): Promise<RawDisk | null>;
  /** This machine's file; an empty one if there was none. Null: it cannot be had. Never rejects. */
  openFile(): Promise<RawDisk | null>;
  readonly allocate: Allocate;
}

/** Reads and writes the third copy of a mirror's label: on a device, or in this machine's file. */
export class Witnesses {
  readonly #access: WitnessAccess;

  constructor(access: WitnessAccess) {
    this.#access = access;
  }

  /** The possible witnesses, the best first. */
  candidates({ witnessDevice, isClustered }: Label): string[] {
    return [witnessDevice ?? [], isClustered ? [] : this.#access.machine].flat();
  }

  /** The label that the witness of `label` has. Null: there is none, or it cannot be read. */
  async labelOf(label: Label): Promise<Label | null> {
    const witness = await this.#openLabelled(label, label.witness);
    await witness?.disk.close();
    return witness?.label ?? null;
  }

  async canOpen(label: Label, id: string): Promise<boolean> {
    const disk = await this.#open(label, id);
    await disk?.close();
    return disk !== null;
  }

  /** Returns whether that succeeded. */
  async write(id: string, label: Label): Promise<boolean> {
    const { allocate } = this.#access;
    const witness = await this.#openLabelled(label, id);
    // A device without the label is not the witness. A file without it is new.
    const disk = witness?.disk ?? (id === label.witnessDevice ? null : await this.#open(label, id));
    if (disk === null) return false;
    const write = async (): Promise<boolean> => {
      if (witness === null) await writeFirstLabel(disk, { ...label, leg: id }, allocate);
      // Both slots: a damaged one must not bring an earlier epoch back.
      else for (let slot = 0; slot < 2; slot++) await witness.write(label);
      return true;
    };
    return write()
      .catch(() => false)
      .finally(() => disk.close());
  }

  async #openLabelled(label: Label, id: string | null): Promise<LabelledDisk | null> {
    if (id !== null && id === label.witnessDevice) return LabelledDisk.withId(id, this.#access);
    return LabelledDisk.of(await this.#open(label, id), this.#access);
  }

  async #open({ witnessDevice }: Label, id: string | null): Promise<RawDisk | null> {
    if (id === null) return null;
    if (id === witnessDevice) return this.#access.open(id);
    return id === this.#access.machine ? this.#access.openFile() : null;
  }
}

/** Only a forced change of the epoch gets past it. */
export class UnwritableWitnessError extends CopiesError {}

export function unwritableWitness({ witness, witnessDevice }: Label): CopiesError {
  const what = witness === witnessDevice ? 'the witness device' : 'the file of the witness';
  return new UnwritableWitnessError(
    `a leg has to leave, and ${what} cannot be written: it would still show that leg as current`,
  );
}
