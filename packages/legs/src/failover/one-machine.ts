/** A local mirror as a group of one. Its daemon knows legs by their device numbers. Pure. */

import type { RecordedLegs } from '@dmlog/log';
import type { SeenLeg } from './failures.js';
import { withDropped } from './leg-changes.js';
import { legsAt, type MirrorLegs, withFirstAhead } from './legs.js';
import { legsOfRecord, withStaleOf } from './record.js';
import type { Report } from './reports.js';
import type { Situation } from './situation.js';

/**
 * The situation of a machine that has these legs on stable media. Nothing has to become dirty for an added leg: the
 * log of the next table finds what the leg lacks.
 */
export const situationOfOne = (
  legs: MirrorLegs,
  report: Report,
  time: Pick<Situation, 'nowMs' | 'seconds'>,
): Situation => ({
  record: { legs, state: 'durable', isQuiet: true, hasFailed: false },
  nodes: [{ nodeId: 0, isAbsent: false, hasMarks: false }],
  reports: new Map([[0, report]]),
  ownReport: report,
  absentReports: [],
  unfenced: [],
  isFirstAhead: false,
  areLackingDirty: true,
  term: '0',
  graceMs: 0,
  ...time,
});

/** Whether the record has the devices of this table, which may name one of them twice. */
export function hasSameDevices({ devices, inTable }: RecordedLegs, seen: readonly SeenLeg[]): boolean {
  const recorded = new Set(devices.slice(0, inTable).map(({ deviceNumber }) => deviceNumber));
  const numbers = new Set(seen.map(({ deviceNumber }) => deviceNumber));
  return recorded.size === numbers.size && [...numbers].every((number) => recorded.has(number));
}

/**
 * The legs after a drop of those with these device numbers. Null: the table has none of them, or no complete leg
 * would be left.
 *
 * @param now seconds since 1970.
 */
export function legsWithout(record: RecordedLegs, failed: readonly string[], now: number): MirrorLegs | null {
  const legs = legsOfRecord(record);
  const dead = legsAt(legs.used, failed);
  return dead.length === 0 ? null : withDropped(legs, dead, now);
}

/** The record for {@link legsWithout}, where a failure must be on record and no reload can follow now. */
export function recordOfDrop(
  record: RecordedLegs,
  failed: readonly string[],
  now: number,
): RecordedLegs | null {
  const next = legsWithout(record, failed, now);
  return next && withStaleOf(record, next);
}

/**
 * The record for a kernel that may write the first leg alone, and acknowledge that. Without `handle_errors` it
 * does so until the reload, in each region that a leg has failed.
 */
export const withFirstAlone = (record: RecordedLegs, now: number): RecordedLegs =>
  withStaleOf(record, withFirstAhead(legsOfRecord(record), now));
