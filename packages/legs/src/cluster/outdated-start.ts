/** With which table a node may found a log whose image is outdated. Pure. */
import type { RecordedLegs } from '@dmlog/log';
import type { ImageDoubt, ImageSubject } from '@dmlog/log/internal';

export interface OutdatedStart {
  /** What the log device says of the legs. Null: it is blank. */
  readonly record: RecordedLegs | null | 'unreadable';
  /** The legs in this node's file. Null: it has none. */
  readonly saved: RecordedLegs | null;
  /** The mirror has moved from this log device to another one. */
  readonly isLeft: boolean;
  /** Of the table. */
  readonly legs: ImageSubject['legs'];
}

const refusal = (reason: string, rightFirst: number | null = null): ImageDoubt => ({
  reason,
  copies: false,
  rightFirst,
});

/** Null: the table may begin. Kernels may have written regions on the first leg alone, and no record tells. */
export function outdatedRefusal({ record, saved, isLeft, legs }: OutdatedStart): ImageDoubt | null {
  if (isLeft && record !== null)
    return refusal('the log has moved from this device to another one: name that one, or wipe this one');
  if (saved === null) return null;
  const [first] = (record === null || record === 'unreadable' ? saved : record).devices;
  const what = `the mirror went on without its log device, and only ${first?.name || 'its first leg of that time'} has all data for certain`;
  if (record === 'unreadable')
    return refusal(`${what}. The log device still cannot be read: name a new one, and that leg first`);
  const place = first === undefined ? -1 : legs.indexOf(first.identity);
  if (place === 0) return null;
  // The file of a node that was off may be older than a change of legs. It can refuse a table, but not mend it.
  return refusal(`${what}: that has to be the first leg`, place > 0 && record !== null ? place : null);
}
