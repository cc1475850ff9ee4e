/** Whether a labelled mirror may begin with the legs that are there (rule: a lone leg needs a witness). Pure. */

import type { FoundLeg, ImageRecord, RecordedLeg } from '@dmlog/log';
import { hasDirtyRegion, isComplete, sourceFirst } from '@dmlog/log/internal';
import { withStaleSecond } from '../read-order.js';
import { absentOf, doubtOf } from './epochs.js';
import type { Label } from './label.js';

export interface StartFacts {
  /** The newest label, and the record in its copies of the log. */
  readonly label: Label;
  readonly record: ImageRecord;
  /** The legs that are there, and that `label` covers. */
  readonly present: readonly string[];
  /** What the witness has. Null: there is none, or it cannot be read. */
  readonly witness: Label | null;
  /** Other nodes have the mirror up. Their group decides on the legs. */
  readonly isServed: boolean;
}

export type LabelledStart =
  | {
      readonly kind: 'start';
      /** In the order of the table. */
      readonly legs: readonly string[];
      /** No leg has all data, so the first is copied to the others. */
      readonly copiesAll: boolean;
      /** The mirror begins only because the operator forces it. */
      readonly isOverruled: boolean;
    }
  | { readonly kind: 'owned'; readonly owner: string }
  /** `absent` may have data that the legs lack, or are known to. */
  | { readonly kind: 'unproven' | 'stale'; readonly absent: readonly string[] };

/**
 * The legs of a local mirror that were pulled and plugged since its last table began, in this boot. If regions are
 * dirty, that table has ended without a flush, and such a leg may have lost its cache.
 */
export function repluggedLegs(
  { label, record, image }: Pick<StartFacts, 'label' | 'record'> & { readonly image: Uint8Array },
  found: readonly FoundLeg[],
  boot: string,
): string[] {
  if (label.isClustered || record.boot !== boot || !hasDirtyRegion(image, record)) return [];
  return record.devices.flatMap(({ identity, deviceNumber, sequence }) => {
    const disk = found.find((one) => one.identity === identity);
    const isSame = disk?.deviceNumber === deviceNumber && (sequence === null || disk.sequence === sequence);
    return disk === undefined || deviceNumber === null || isSame ? [] : (identity ?? []);
  });
}

/**
 * The record that a start goes by (rule: a leg that has left is no source). Null: the stored one.
 *
 * @param now seconds since 1970.
 * @param replugged from {@link repluggedLegs}.
 */
export function recordForStart(
  { label, record, present }: Pick<StartFacts, 'label' | 'record' | 'present'>,
  now: number,
  replugged: readonly string[] = [],
): ImageRecord | null {
  const hasLeft = ({ identity }: RecordedLeg): boolean =>
    replugged.includes(identity ?? '') ||
    label.legs.some(({ id, state }) => id === identity && state !== 'member');
  const complete = record.devices.filter(isComplete);
  const left = complete.filter(hasLeft);
  const hasSource = complete.some((leg) => !hasLeft(leg) && present.includes(leg.identity ?? ''));
  if (left.length === 0 || !hasSource) return null;
  const devices = record.devices.map((leg) => (left.includes(leg) ? { ...leg, staleSince: now } : leg));
  return { ...record, devices };
}

/** @param options.machine this machine. Null: it may take the mirror from any other. */
export function planLabelledStart(
  { label, record, present, witness, isServed }: StartFacts,
  { isForced, machine }: { readonly isForced: boolean; readonly machine: string | null },
): LabelledStart {
  const { owner, isClustered } = label;
  if (!isForced && machine !== null && owner !== null && owner.id !== machine)
    return { kind: 'owned', owner: owner.name };
  const doubt = isServed ? null : doubtOf(label, present, witness);
  if (!isForced && doubt !== null)
    return { kind: doubt === 'unproven' ? doubt : 'stale', absent: absentOf(label, present) };
  // In a cluster a missing leg comes back on all nodes at once.
  const candidates = record.devices.slice(0, isClustered ? record.inTable : undefined);
  const available = candidates.filter(({ identity }) => present.includes(identity ?? ''));
  const complete = sourceFirst(available, isComplete);
  const forced = isForced
    ? (sourceFirst(available, ({ identity }) => identity === label.leg) ?? available)
    : [];
  const legs = complete === null ? forced : isClustered ? complete : withStaleSecond(complete, isComplete);
  if (legs.length === 0) {
    const absent = record.devices.filter(isComplete).flatMap(({ identity }) => identity ?? []);
    return { kind: 'stale', absent };
  }
  return {
    kind: 'start',
    legs: legs.map(({ identity }) => identity as string),
    copiesAll: complete === null,
    isOverruled: doubt !== null || complete === null,
  };
}
