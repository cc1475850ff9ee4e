/** The open copies of a log, from one read of the disks until the next read or failure. */

import { type ImageRecord, type RecordedLeg, readImageRecord } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';
import type { CopiesAccess } from './copies-access.js';
import { type LogContent, type Piece, writePieces } from './copy-content.js';
import { absentOf, whyNotBehind } from './epochs.js';
import type { Label } from './label.js';
import { CopiesError, LabelledDisk } from './labelled-disk.js';

export interface Session {
  /** The newest. */
  label: Label;
  content: LogContent;
  /** The legs whose labels could be read at first. */
  readonly present: readonly string[];
  /** As of the read: see `ReadLog`. */
  readonly isLengthAgreed: boolean;
  /** The disks that hold {@link content}, once they have the repairs. */
  copies: LabelledDisk[];
  repairs: readonly Piece[];
  /** The legs that the record has in the table. */
  wanted: readonly string[];
  /** Legs that are not tried again while the record wants them. */
  readonly failed: Map<string, unknown>;
  /** The labels of the members that were dropped since the last settled epoch. */
  dropped: Label[];
  /** Regions may have become written since all wanted legs last had a copy. */
  hasNewRegions: boolean;
}

/** Before any other write: a clear must not overtake the bit that says that its region was written. */
export async function repair(session: Session): Promise<void> {
  await writeCopies(session, session.repairs);
  session.repairs = [];
}

export async function writeCopies(session: Session, pieces: readonly Piece[]): Promise<void> {
  if (pieces.length > 0) await onEach(session, session.copies, ({ disk }) => writePieces(disk, pieces));
}

/** Whether {@link updateWanted} would change nothing. */
export function hasOnlyWanted({ content, copies, failed, wanted }: Session, access: CopiesAccess): boolean {
  if (access.wanted !== undefined || failed.size > 0) return false;
  const { legs, inTable } = content.record;
  return (
    inTable === wanted.length &&
    wanted.every((id, i) => id === legs[i]) &&
    copies.every((copy) => wanted.includes(idOf(copy)))
  );
}

/** The record may have changed. A leg that it does not want is not written any more. */
export async function updateWanted(session: Session, access: CopiesAccess): Promise<void> {
  const wanted = access.wanted?.(session.label) ?? wantedOf(session.content.record);
  session.hasNewRegions ||= wanted.some((id) => !session.wanted.includes(id));
  session.wanted = wanted;
  for (const id of session.failed.keys()) if (!wanted.includes(id)) session.failed.delete(id);
  await dropCopies(session, (copy) => !wanted.includes(idOf(copy)));
}

async function dropCopies(session: Session, isOut: (copy: LabelledDisk) => boolean): Promise<void> {
  const out = session.copies.filter(isOut);
  session.copies = session.copies.filter((copy) => !out.includes(copy));
  const members = absentOf(session.label, []);
  session.dropped.push(...out.map(({ label }) => label).filter(({ leg }) => members.includes(leg)));
  await closeAll(out);
}

/** Works on these copies in parallel. Returns false if one has failed: that copy is dropped. */
export async function onEach(
  session: Session,
  copies: readonly LabelledDisk[],
  work: (copy: LabelledDisk) => Promise<void>,
): Promise<boolean> {
  let hasFailed = false;
  const attempt = (copy: LabelledDisk): Promise<void> =>
    work(copy).catch((error: unknown) => {
      hasFailed = true;
      session.failed.set(idOf(copy), error);
    });
  await Promise.all(copies.map(attempt));
  if (hasFailed) await dropCopies(session, (copy) => session.failed.has(idOf(copy)));
  return !hasFailed;
}

/** Gives the whole log to the wanted legs that have no copy. */
export async function join(session: Session, access: CopiesAccess): Promise<void> {
  const { wanted, failed, label, content } = session;
  const joiners: LabelledDisk[] = [];
  for (const id of wanted) {
    if (failed.has(id) || session.copies.some((copy) => idOf(copy) === id)) continue;
    const found = await LabelledDisk.withId(id, access);
    const why = found === null ? 'its label cannot be read' : whyNotBehind(label, found.label);
    if (found !== null && why === null) joiners.push(found);
    else {
      failed.set(id, new CopiesError(why ?? ''));
      await found?.disk.close();
    }
  }
  session.copies = [...session.copies, ...joiners];
  await onEach(session, joiners, ({ disk }) => writePieces(disk, content.pieces));
}

export const idOf = ({ label }: LabelledDisk): string => label.leg;

export const wantedOf = ({ legs, inTable }: ImageRecord): string[] =>
  legs.slice(0, inTable).filter((id) => id !== null);

export const closeAll = (copies: readonly LabelledDisk[]): Promise<unknown> =>
  Promise.all(copies.map(({ disk }) => disk.close()));

/** The copies are the members of a settled epoch, and no wanted leg is left to try. */
export function hasItsMembers({ label, copies, wanted, failed }: Session): boolean {
  const ids = copies.map(idOf);
  return (
    copies.length > 0 &&
    copies.every((copy) => copy.label.settled === label.epoch) &&
    absentOf(label, ids).length === 0 &&
    wanted.every((id) => ids.includes(id) || failed.has(id))
  );
}

export const lacksCopy = ({ copies, wanted }: Session): boolean =>
  wanted.some((id) => !copies.some((copy) => idOf(copy) === id));

/** Whether a wanted leg that `image` keeps in the table has no copy, and was not tried yet. */
export function lacksTableLeg({ copies, wanted, failed }: Session, image: Uint8Array): boolean {
  if (copies.length + failed.size >= wanted.length) return false;
  const untried = wanted.filter((id) => !failed.has(id) && !copies.some((copy) => idOf(copy) === id));
  const record = readImageRecord(image);
  return record !== null && wantedOf(record).some((id) => untried.includes(id));
}

export const sourcesOf = ({ content, copies }: Session): RecordedLeg[] =>
  content.record.devices.filter(
    (leg) => isComplete(leg) && copies.some((copy) => idOf(copy) === leg.identity),
  );

export function completeMembersOf({ content, label, present }: Session): RecordedLeg[] {
  const members = label.legs.filter(({ id, state }) => state === 'member' && present.includes(id));
  return content.record.devices.filter(
    (leg) => isComplete(leg) && members.some(({ id }) => id === leg.identity),
  );
}

/** Copies on stale legs have no data to go on with, and an epoch of theirs would make the labels diverge. */
export const hasOnlyStale = (session: Session): boolean =>
  session.content.record.devices.some(isComplete) && sourcesOf(session).length === 0;

/** A record that was planned before a copy failed may call only that leg complete. No leg could start then. */
export function outdatesLastSource(session: Session, image: Uint8Array): boolean {
  if (session.failed.size === 0 || session.label.isClustered) return false;
  const complete = readImageRecord(image)?.devices.filter(isComplete) ?? [];
  const hasCopy = ({ identity }: RecordedLeg): boolean =>
    session.copies.some((copy) => idOf(copy) === identity);
  return sourcesOf(session).length > 0 && complete.length > 0 && !complete.some(hasCopy);
}

export function noCopy({ failed }: Session): CopiesError {
  const [cause] = failed.values();
  return new CopiesError(`no leg takes a copy of the log: ${(cause as Error | undefined)?.message}`, {
    cause,
  });
}
