import type { ImageRecord } from '@dmlog/log';
import type { ClusterClaim } from './cluster.js';
import { type CopiesAccess, isInUse } from './copies-access.js';
import { hasOnlyStale, idOf, join, noCopy, onEach, type Session, updateWanted } from './copy-session.js';
import { absentOf, nextEpoch, settle } from './epochs.js';
import { writeLegLabel } from './growth.js';
import type { KnownEpoch } from './known-epoch.js';
import type { Label } from './label.js';
import type { LabelledDisk } from './labelled-disk.js';
import { unwritableWitness, type Witnesses } from './witnesses.js';

export interface EpochChange {
  readonly owner?: Label['owner'];
  readonly claim?: ClusterClaim;
  readonly lengthSectors?: number;
  /** Legs leave even if the witness cannot be written. */
  readonly isForced?: boolean;
  /** See `Label`. Default: true in a daemon, and otherwise as before. */
  readonly guardsFirstWrites?: boolean;
  /**
   * The mirror may have gone on without these copies. A leg whose copy is out takes data until its table ends, so
   * all regions that it can have data in become dirty first.
   */
  readonly mayBeOutdated?: boolean;
  /** From `recordForStart`. It is stored first, because the epoch makes a leg that has left a member again. */
  readonly record?: ImageRecord | null;
}

/** Writes a new epoch to the legs and the witness, in the steps that docs/reference/label-format.md lists. */
export class EpochChanger {
  /** This process has settled an epoch. */
  hasRun = false;
  /** The next epoch is to choose its witness anew. */
  isWitnessToChange = false;
  readonly #access: CopiesAccess;
  readonly #witnesses: Witnesses;
  readonly #known: KnownEpoch;

  constructor(access: CopiesAccess, witnesses: Witnesses, known: KnownEpoch) {
    this.#access = access;
    this.#witnesses = witnesses;
    this.#known = known;
  }

  /** A daemon heeds `LogCopies.isAheadOfLeg`. Log devices hold no data. */
  get #guardsFirstWrites(): boolean {
    return isInUse(this.#access) && this.#access.wanted === undefined;
  }

  /** Makes the copies that work the members of a settled epoch. Each round that fails has one copy less. */
  async run(session: Session, change: EpochChange): Promise<void> {
    await updateWanted(session, this.#access);
    if (session.copies.length === 0) session.failed.clear();
    await join(session, this.#access);
    const former = absentOf(session.label, []);
    const joiners = session.copies.filter((copy) => !former.includes(idOf(copy)));
    for (let isSettled = false; !isSettled; ) {
      // Joiners alone would go on without a member whose label does not list them, and may start by itself.
      if (session.copies.every((copy) => joiners.includes(copy))) throw noCopy(session);
      const areLegs = this.#access.wanted === undefined;
      if (areLegs && isInUse(this.#access) && hasOnlyStale(session)) throw noCopy(session);
      isSettled = await this.#beginAndSettle(session, joiners, change);
    }
    this.hasRun = true;
    for (const [leg, error] of session.failed) this.#access.onFailed?.(leg, error);
  }

  async #beginAndSettle(
    session: Session,
    joiners: readonly LabelledDisk[],
    change: EpochChange,
    mayKeep = true,
  ): Promise<boolean> {
    const { owner = session.label.owner, claim, isForced = false } = change;
    const { lengthSectors = session.label.lengthSectors } = change;
    const { guardsFirstWrites = this.#guardsFirstWrites || session.label.guardsFirstWrites === true } =
      change;
    const members = session.copies.map(idOf);
    const leaves = absentOf(session.label, members).length > 0;
    // The disks were moved, and this leg has failed before it could learn that.
    const unmoved = session.dropped.find(
      ({ witness }) => witness !== null && !this.#witnesses.candidates(session.label).includes(witness),
    );
    if (unmoved !== undefined && !isForced) throw unwritableWitness(unmoved);
    const begin = async (witness: string | null): Promise<boolean> => {
      // All labels of one epoch have the same length.
      const keeps = mayKeep && lengthSectors === session.label.lengthSectors;
      const label = {
        ...nextEpoch(session.label, members, witness, this.#access.newTag(), keeps),
        lengthSectors,
        owner,
        guardsFirstWrites,
        ...claim,
      };
      session.label = label;
      // A joiner must not know of an epoch that the others could go on without.
      for (const isJoiner of [false, true]) {
        const copies = session.copies.filter((copy) => joiners.includes(copy) === isJoiner);
        if (!(await onEach(session, copies, (copy) => writeLegLabel(copy, label, this.#access.allocate))))
          return false;
      }
      return true;
    };
    // A leg that leaves trusts the last witness that its own label names. After an unsettled change that may
    // be any witness.
    const { witness: known, witnessSince, settled, epoch } = session.label;
    const witnesses = leaves ? [known] : this.#witnesses.candidates(session.label);
    const earlier = leaves && witnessSince > settled ? this.#witnesses.candidates(session.label) : [];
    for (const witness of [...witnesses, null]) {
      // An epoch that is broken off would make every later one wait for this witness.
      const hasFailedBefore = witness !== null && known === null && witnessSince > 1;
      if (hasFailedBefore && !(await this.#witnesses.canOpen(session.label, witness))) continue;
      if (!(await begin(witness))) return false;
      // First, or two witnesses could each prove another leg complete.
      for (const other of earlier.filter((one) => one !== witness))
        if (!(await this.#witnesses.write(other, session.label)) && !isForced)
          throw unwritableWitness({ ...session.label, witness: other });
      if (witness === null || (await this.#witnesses.write(witness, session.label))) break;
      if (leaves && !isForced) throw unwritableWitness(session.label);
    }
    if (leaves) await this.#known.propose(session.label);
    if (session.label.epoch === epoch) return this.#beginAndSettle(session, joiners, change, false);
    const label = settle(session.label);
    session.label = label;
    // A write that fails may have reached its disk, which would then start without the legs that have left.
    this.#known.keep(label);
    if (!(await onEach(session, session.copies, (copy) => copy.write(label)))) return false;
    session.dropped = [];
    // The witness stays while a leg leaves, so the next write changes it.
    this.isWitnessToChange &&= leaves;
    return true;
  }
}
