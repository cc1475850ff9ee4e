import { type CopiesAccess, isInUse } from './copies-access.js';
import { absentOf, covers, doubtOf, type Epoch, hasMissed, type ProposedEpoch } from './epochs.js';
import type { Label } from './label.js';
import { CopiesError, LabelledDisk } from './labelled-disk.js';
import type { Witnesses } from './witnesses.js';

/** The copies can be read, but nothing shows that they are current. */
export class UnprovenCopiesError extends CopiesError {}

/** Carries the newest epoch to the next process, or to other nodes. */
export interface EpochStore {
  /** The epoch that another process has reached. Legs that are behind it are not trusted. */
  readonly reached: Epoch | null;
  keep(epoch: Epoch): void;
  /** The newest epoch that any node has proposed. */
  readonly proposed?: ProposedEpoch | null;
  /** Resolves with whether the other nodes have confirmed that they know this epoch. Absent: there are none. */
  propose?(epoch: ProposedEpoch): Promise<boolean>;
}

/** The newest epoch that this process, an earlier one or another node has seen. No older copy of the log is trusted. */
export class KnownEpoch {
  store: EpochStore | null = null;
  /** The newest label that this process has seen. */
  label: Label | null;
  readonly #access: CopiesAccess;
  readonly #witnesses: Witnesses;

  constructor(access: CopiesAccess, witnesses: Witnesses, label: Label | null) {
    this.#access = access;
    this.#witnesses = witnesses;
    this.label = label;
  }

  keep(label: Label): void {
    this.label = label;
    this.store?.keep(label);
  }

  /** A cluster's next writer may reach neither the witness nor a leg that stays. */
  async propose({ epoch, tags: [tag = ''] }: Label): Promise<void> {
    if ((await this.store?.propose?.({ epoch, tag })) === false)
      throw new CopiesError('a leg has to leave, and the other nodes have not confirmed that');
  }

  /** Rejects if the legs of these ids, whose newest label this is, cannot be trusted. */
  async requireCurrent(label: Label, present: readonly string[]): Promise<void> {
    const isBehind = [this.label, this.store?.reached].some((one) => one != null && !covers(label, one));
    const needsWitness = !isBehind && isInUse(this.#access) && absentOf(label, present).length > 0;
    const doubt = needsWitness ? doubtOf(label, present, await this.#witnesses.labelOf(label)) : null;
    const proposed = this.store?.proposed;
    if (isBehind || doubt === 'overtaken' || (proposed != null && hasMissed(label, present, proposed)))
      throw new CopiesError('the legs that can be read have an outdated copy of the log');
    const isUnknown = (this.label ?? this.store?.reached ?? null) === null;
    const needsProof = doubt !== null && isUnknown && this.#access.isAlone?.() === true;
    if (needsProof && !(await this.#coversAbsent(label, present)))
      throw new UnprovenCopiesError(
        'a leg is missing or newer, and no witness shows that the others have all data',
      );
  }

  /** A table that replaces a leg lacks that leg, and the previous table may have gone on with it alone. */
  async #coversAbsent(label: Label, present: readonly string[]): Promise<boolean> {
    for (const id of absentOf(label, present)) {
      const leg = await LabelledDisk.withId(id, this.#access);
      await leg?.disk.close();
      if (leg === null || !covers(label, leg.label)) return false;
    }
    return true;
  }
}
