import type { ImageRecord, RecordedLegs } from '@dmlog/log';
import { findNote, isOutdated, type LegIdentity, type LegNote } from '@dmlog/log/internal';
import type { TypedDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';

export interface KnownLegs extends RecordedLegs {
  readonly legs: readonly LegIdentity[];
  readonly targetSectors?: number | undefined;
}

/** What the log device and the daemon's note say of a mirror. */
export interface Knowledge {
  /** The record on the log device, unless it is outdated. */
  readonly record: ImageRecord | null;
  /** The note of a mirror whose log is in memory. */
  readonly note: LegNote | null;
  /** The legs, by the note or else the record. */
  readonly known: KnownLegs | null;
  /** The log has moved from this log device to another. */
  readonly hasLogMoved: boolean;
}

export const recordOn = (log: TypedDevice | null): ImageRecord | null =>
  typeof log?.content === 'object' ? (log.content.record ?? null) : null;

/** Why the record cannot be read, unless a note knows the legs in its place. */
export const recordFaultOf = (log: TypedDevice | null, note: LegNote | null): string | null =>
  note === null && typeof log?.content === 'object' ? (log.content.recordFault ?? null) : null;

export async function knowledgeOf(
  { name, uuid }: { readonly name: string; readonly uuid?: string | undefined },
  legs: readonly (TypedDevice | null)[],
  log: TypedDevice | null,
  { legNotes }: MirrorEnvironment,
): Promise<Knowledge> {
  const record = recordOn(log);
  const devices = legs.flatMap((device) => device?.leg ?? []);
  const note = findNote((await legNotes?.()) ?? [], { uuid, mirror: name, devices });
  if (note === null || !isOutdated(record, note))
    return { record, note: null, known: record, hasLogMoved: false };
  if (note.stamp !== undefined)
    return { record: null, note: null, known: null, hasLogMoved: record !== null };
  const known = { ...note, legs: note.devices.map(({ identity }) => identity) };
  return { record: null, note, known, hasLogMoved: false };
}
