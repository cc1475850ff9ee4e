import type { ImageRecord, RecordedLegs } from '@dmlog/log';
import { findSavedLegs, isOutdated, type LegIdentity, type SavedLegs } from '@dmlog/log/internal';
import type { ProbedDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';

export interface KnownLegs extends RecordedLegs {
  readonly legs: readonly LegIdentity[];
  readonly targetSectors?: number | undefined;
}

/** What the log device and the daemon's state file record about a mirror. */
export interface MirrorRecords {
  /** The record on the log device, unless it is outdated. */
  readonly record: ImageRecord | null;
  /** The state file of a mirror whose log is in memory. */
  readonly saved: SavedLegs | null;
  /** The legs, by the state file or else the record. */
  readonly known: KnownLegs | null;
  /** The log has moved from this log device to another. */
  readonly hasLogMoved: boolean;
}

export const recordOn = (log: ProbedDevice | null): ImageRecord | null =>
  typeof log?.content === 'object' ? (log.content.record ?? null) : null;

/** Why the record cannot be read, unless a state file knows the legs in its place. */
export const recordFaultOf = (log: ProbedDevice | null, saved: SavedLegs | null): string | null =>
  saved === null && typeof log?.content === 'object' ? (log.content.recordFault ?? null) : null;

/**
 * The state file of a mirror whose present legs have all been replaced. Their outdated record would call them
 * complete. A file with the mirror's name and a failed log is assumed to be this mirror's: only a missing leg
 * could disprove that.
 */
function fileOfMissingLegs(
  files: readonly SavedLegs[],
  name: string,
  { devices }: ImageRecord,
): SavedLegs | null {
  const named = files.filter(({ mirror }) => mirror === name);
  return findSavedLegs(named, { devices }) ?? named.find(({ failedLog }) => failedLog !== undefined) ?? null;
}

export async function recordsOf(
  { name, uuid }: { readonly name: string; readonly uuid?: string | undefined },
  legs: readonly (ProbedDevice | null)[],
  log: ProbedDevice | null,
  { savedLegs, legNotes }: MirrorEnvironment,
): Promise<MirrorRecords> {
  const record = recordOn(log);
  const devices = legs.flatMap((device) => device?.leg ?? []);
  const files = (await (legNotes ?? savedLegs)?.()) ?? [];
  const saved =
    findSavedLegs(files, { uuid, mirror: name, devices }) ??
    (record !== null && legs.includes(null) ? fileOfMissingLegs(files, name, record) : null);
  if (saved === null || !isOutdated(record, saved))
    return { record, saved: null, known: record, hasLogMoved: false };
  if (saved.stamp !== undefined)
    return { record: null, saved: null, known: null, hasLogMoved: record !== null };
  const known = { ...saved, legs: saved.devices.map(({ identity }) => identity) };
  return { record: null, saved, known, hasLogMoved: false };
}
