/** How labels follow each other, and how two labels compare (rule: dropping a copy starts an epoch). Pure. */

import { KEPT_TAGS_MAX, type Label, LISTED_LEGS_MAX, type ListedLeg, TAGS_MAX } from './label.js';

/** The part of a label that {@link covers} needs. */
export type Epoch = Pick<Label, 'epoch' | 'settled' | 'tags'>;

const tagOf = ({ epoch, tags }: Epoch, wanted: number): string | undefined => tags[epoch - wanted];

/** The tags do not reach back to `other`'s last settled epoch. */
const isOutOfReach = (label: Label, other: Epoch): boolean => label.epoch - other.settled >= TAGS_MAX;

/** A kept tag shows that `other` has acknowledged nothing since it left. */
const isKept = ({ keptTags = [] }: Label, other: Label): boolean =>
  keptTags.some(({ epoch, tag }) => epoch >= other.settled && tagOf(other, epoch) === tag);

/** Whether all that was acknowledged under `other` belongs to the history of `label`. */
export function covers(label: Label, other: Epoch): boolean {
  if (other.settled === 0 || isOutOfReach(label, other)) return true;
  const tag = tagOf(label, other.settled);
  return tag !== undefined && tag === tagOf(other, other.settled);
}

/**
 * `other` is from an earlier time than its leg has reached, or too old to compare. The log does not know what
 * it lacks.
 */
export function isOldCopy(label: Label, other: Label): boolean {
  const reached = label.legs.find(({ id }) => id === other.leg)?.epoch ?? 0;
  const isUnknown = other.epoch > 0 && isOutOfReach(label, other) && !isKept(label, other);
  return covers(label, other) && (other.epoch < reached || isUnknown);
}

/** Why the disk with the label `other` must not be written as a leg of `label`'s mirror, or null. */
export function whyNotBehind(label: Label, other: Label): string | null {
  if (other.mirror !== label.mirror) return 'it belongs to another mirror';
  if (!covers(label, other)) return 'it was used without the other legs, and may have data that they lack';
  return isOldCopy(label, other) ? 'it is a copy of a leg from an earlier time' : null;
}

/** The legs that may have gone on without those that are `present`. */
export const absentOf = ({ legs }: Label, present: readonly string[]): string[] =>
  legs.flatMap(({ id, state }) => (state === 'out' || present.includes(id) ? [] : id));

/**
 * Whether the mirror can have gone on after `label`. `overtaken`: the witness shows that it has. `unproven`:
 * there is no proof either way. Null: it has not.
 *
 * @param witness the label that `label.witness` has. Null: it cannot be read.
 */
export function doubtOf(
  label: Label,
  present: readonly string[],
  witness: Label | null,
): 'overtaken' | 'unproven' | null {
  const lacksLeg = absentOf(label, present).length > 0;
  if (witness === null || witness.epoch < label.witnessSince) return lacksLeg ? 'unproven' : null;
  if (tagOf(label, witness.epoch) === witness.tags[0]) return null;
  return lacksLeg || witness.epoch > label.epoch ? 'overtaken' : null;
}

/** An epoch that a cluster's writer is about to settle without some leg. */
export interface ProposedEpoch {
  readonly epoch: number;
  readonly tag: string;
}

/** Whether an absent leg may have settled `proposed` without the legs that have `label`. */
export const hasMissed = (label: Label, present: readonly string[], { epoch, tag }: ProposedEpoch): boolean =>
  absentOf(label, present).length > 0 && label.settled < epoch && tagOf(label, epoch) !== tag;

/**
 * The label that begins an epoch with these members. With `mayKeep`, an epoch that was begun for them already is
 * kept, so that retries use up no tags. It must not be settled: an absent leg may have a later epoch that builds
 * on it, and would seem to have all that is written under it.
 */
export function nextEpoch(
  label: Label,
  members: readonly string[],
  witness: string | null,
  tag: string,
  mayKeep = true,
): Label {
  const stateOf = ({ id, state }: ListedLeg): ListedLeg['state'] =>
    members.includes(id) ? 'member' : state === 'out' ? 'out' : 'leaving';
  const added = members.filter((member) => !label.legs.some(({ id }) => id === member));
  const isBegun = added.length === 0 && label.legs.every((leg) => leg.state === stateOf(leg));
  if (mayKeep && label.settled < label.epoch && isBegun && witness === label.witness) return label;
  const legs = [
    ...label.legs.map((leg) => ({ ...leg, state: stateOf(leg) })),
    ...added.map((id): ListedLeg => ({ id, state: 'member', epoch: 0 })),
  ];
  const forgotten = legs
    .filter(({ state }) => state === 'out')
    .sort((a, b) => a.epoch - b.epoch)
    .slice(0, Math.max(0, legs.length - LISTED_LEGS_MAX));
  const epoch = label.epoch + 1;
  return {
    ...label,
    ...keepingTags(label),
    epoch,
    tags: [tag, ...label.tags].slice(0, TAGS_MAX),
    legs: legs.filter((leg) => !forgotten.includes(leg)),
    witness,
    witnessSince: witness === label.witness ? label.witnessSince : epoch,
  };
}

/** The tags that the next epoch has to keep: a leg may be away for any number of epochs. */
function keepingTags(label: Label): Pick<Label, 'keptTags'> {
  const { epoch, tags, legs, keptTags = [] } = label;
  if (tags.length < TAGS_MAX) return {};
  // A leg that missed the end of its last epoch is out of reach one epoch sooner.
  const oldest = [2, 1].map((fromEnd) => epoch - TAGS_MAX + fromEnd);
  const added = oldest
    .filter((one) => !keptTags.some((kept) => kept.epoch === one))
    .map((one) => ({ epoch: one, tag: tagOf(label, one) as string }));
  const needed = [...added, ...keptTags].filter((kept) => legs.some((leg) => leg.epoch === kept.epoch));
  return { keptTags: needed.slice(0, KEPT_TAGS_MAX) };
}

/** The label once all its members have it. */
export function settle(label: Label): Label {
  const { epoch } = label;
  const legs = label.legs.map(
    (leg): ListedLeg => (leg.state === 'member' ? { ...leg, epoch } : { ...leg, state: 'out' }),
  );
  return { ...label, settled: epoch, legs };
}

/** The labels of one mirror's legs, sorted by what may be done with their disks. */
export interface SortedLabels<Disk> {
  /**
   * The disk whose history includes that of all others. Null: there is no usable disk, or the histories have
   * diverged.
   */
  readonly newest: Disk | null;
  /** One for each leg. */
  readonly usable: readonly Disk[];
  /** Copies of a leg from an earlier time. */
  readonly old: readonly Disk[];
  /** Several disks that are the same leg: clones, or paths to one disk. */
  readonly twins: readonly Disk[];
}

export function sortLabels<Disk extends { readonly label: Label }>(
  disks: readonly Disk[],
): SortedLabels<Disk> {
  const old = disks.filter(({ label }) =>
    disks.some((other) => other.label.leg !== label.leg && isOldCopy(other.label, label)),
  );
  const recent = disks.filter((disk) => !old.includes(disk));
  const twins = recent.filter((disk) =>
    recent.some((other) => other !== disk && other.label.leg === disk.label.leg),
  );
  const usable = recent.filter((disk) => !twins.includes(disk));
  const [newest = null] = usable
    .filter(({ label }) => label.epoch > 0 && usable.every((other) => covers(label, other.label)))
    .sort((a, b) => b.label.epoch - a.label.epoch || b.label.settled - a.label.settled);
  return { newest, usable, old, twins };
}
