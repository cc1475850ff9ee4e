/**
 * What a start may do with the image of a mirror that has gone on without its log device (rule: an outdated log is
 * never trusted). A state file is the evidence, on one machine and in a cluster. Pure.
 */

import type { ImageRecord, RecordedLegs, SyncMode } from '@dmlog/log';
import { type ImageDoubt, type ImageSubject, isOutdated, type SavedLegs } from '@dmlog/log/internal';
import { OUTDATED_LOG, UNREADABLE_LOG } from '../messages.js';

export interface LocalStart {
  /** The legs as the log device records them. Null: it is blank, or has a `fault`. */
  readonly record: ImageRecord | null | 'unreadable';
  /** Why the record is damaged. */
  readonly fault: string | null;
  readonly saved: SavedLegs | null;
  /** The legs of the table that this one replaces. */
  readonly previous: RecordedLegs | null;
  readonly syncMode: SyncMode;
  /** The mirror may go on without its log device. */
  readonly mayDrop: boolean;
}

export type ImageVerdict =
  | { readonly kind: 'trust' }
  /** The mirror gets a new log. `before`: what is known of its legs. */
  | { readonly kind: 'renew'; readonly before: RecordedLegs | null }
  | { readonly kind: 'refuse'; readonly doubt: ImageDoubt };

/** One machine has seen every change of its legs, so its state file can take the place of the record. */
export function judgeLocalImage({
  record,
  fault,
  saved,
  previous,
  syncMode,
  mayDrop,
}: LocalStart): ImageVerdict {
  const isRead = record !== 'unreadable';
  if (saved === null ? isRead || !mayDrop : !isOutdated(isRead ? record : null, saved))
    return { kind: 'trust' };
  if (syncMode !== 'default') return { kind: 'renew', before: null };
  const before = saved !== null && saved.stamp === undefined ? saved : previous;
  // A blank device is a new log, as for any mirror.
  if (before !== null || (fault === null && record === null)) return { kind: 'renew', before };
  return { kind: 'refuse', doubt: refusal(isRead ? (fault ?? OUTDATED_LOG) : UNREADABLE_LOG) };
}

export interface OutdatedStart {
  /** The legs as the log device records them. Null: it is blank. */
  readonly record: RecordedLegs | null | 'unreadable';
  /** The legs in this node's file. Null: it has none. */
  readonly saved: RecordedLegs | null;
  /** The mirror has moved from this log device to another one. */
  readonly isLeft: boolean;
  /** The legs of the table. */
  readonly legs: ImageSubject['legs'];
}

const refusal = (reason: string, rightFirst: number | null = null): ImageDoubt => ({
  reason,
  copies: false,
  rightFirst,
});

/**
 * Why a node may not found a clustered log on an outdated image with this table, or null if it may. Kernels
 * may have written regions to the first leg alone, and no record shows which.
 */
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
