/** Decides who copies a table's regions, from which legs, and how the kernel is answered meanwhile. Pure. */
import type { FoundLeg, ImageRecord, LogParameters, RecordedLeg } from '@dmlog/log';
import {
  type ImageSubject,
  isComplete,
  isUnproven,
  type LegIdentity,
  RECORD_LEGS_MAX,
} from '@dmlog/log/internal';
import { describes } from './failover/record.js';

/** Append only: the next daemon reads these numbers. */
export const ResyncMode = {
  /** The kernel copies. It writes a region that is out of sync to its first leg alone. */
  KERNEL: 0,
  /** The daemon copies, and some leg is stale. The kernel may take over if the first leg is the only source. */
  REBUILD: 1,
  /** The daemon copies. The record calls all legs complete, so the kernel must write to all. */
  RESYNC: 2,
  /**
   * A resync has failed. Nothing is copied any more, and every region is reported to the kernel as in sync.
   */
  HALTED: 3,
  /**
   * A table with several sources has met a failure. The kernel must neither write the first leg alone nor read
   * a stale one. So the daemon still copies each region that the kernel asks about.
   */
  ON_DEMAND: 4,
} as const;
export type ResyncMode = (typeof ResyncMode)[keyof typeof ResyncMode];

export interface ResyncState {
  readonly mode: ResyncMode;
  /**
   * Places in the table. While the daemon copies: of the sources, which had all acknowledged data when the
   * table began. Afterwards: of the legs that have failed a write of the daemon.
   */
  readonly legs: readonly number[];
  /** A region was reported as in sync before its copy, and the kernel may be writing it. */
  readonly hasAnsweredEarly?: true;
}

export const BY_KERNEL: ResyncState = { mode: ResyncMode.KERNEL, legs: [] };
export const FROM_FIRST_LEG: ResyncState = { mode: ResyncMode.REBUILD, legs: [0] };

/** Direct I/O needs whole pages on some disks. */
export const REGION_SECTORS_MIN = 8;
/** 4 MiB. All I/O of the mirror waits while a region is copied for a read or a write. */
export const REGION_SECTORS_MAX = 8192;

export const suitsCopier = ({ regionSizeSectors }: LogParameters): boolean =>
  regionSizeSectors >= REGION_SECTORS_MIN && regionSizeSectors <= REGION_SECTORS_MAX;

export const isDaemonCopying = ({ mode }: ResyncState): boolean =>
  mode === ResyncMode.REBUILD || mode === ResyncMode.RESYNC;

export const sourceCountOf = (state: ResyncState): number => (isDaemonCopying(state) ? state.legs.length : 0);

/** The daemon copies a region before the kernel may use it. */
export const copiesQueried = (state: ResyncState): boolean =>
  isDaemonCopying(state) || state.mode === ResyncMode.ON_DEMAND;

export const failedLegsOf = (state: ResyncState): readonly number[] =>
  copiesQueried(state) ? [] : state.legs;

/** The places of the complete legs of a table whose resync has not ended. Null: all are, or the state does not say which. */
export function completePlacesOf({ mode, legs }: ResyncState): readonly number[] | null {
  if (mode === ResyncMode.KERNEL) return [0];
  return mode === ResyncMode.REBUILD || mode === ResyncMode.ON_DEMAND ? legs : null;
}

/**
 * Whether the daemon may answer "in sync" before a region is copied. The kernel then writes the region to all
 * legs, which is right. But it would also read any leg once the first has failed a read. So all legs must be
 * complete, or reads must go past the mirror to its only complete leg. With two complete legs and a stale
 * one, a failure sends reads through the mirror again.
 */
export const mayAnswerEarly = ({ mode, legs }: ResyncState, areReadsDirect: () => boolean): boolean =>
  mode === ResyncMode.RESYNC || (mode === ResyncMode.REBUILD && legs.length === 1 && areReadsDirect());

/** The state in which the daemon copies no more by itself, though regions are out of sync. */
export function withoutCopier(state: ResyncState, failed: readonly number[] = []): ResyncState {
  if (state.mode === ResyncMode.ON_DEMAND || (state.mode === ResyncMode.REBUILD && state.legs.length > 1))
    return { mode: ResyncMode.ON_DEMAND, legs: state.legs };
  const isHalted = state.mode === ResyncMode.RESYNC || state.mode === ResyncMode.HALTED;
  const legs = [...new Set([...failedLegsOf(state), ...failed])];
  return { ...state, mode: isHalted ? ResyncMode.HALTED : ResyncMode.KERNEL, legs };
}

/**
 * Whether a copy puts its region in sync (rule: no copy counts after a "not in sync"). Where the first leg is the only
 * source, a daemon whose state is lost may have given that answer.
 */
export const countsCopies = ({ mode, legs }: ResyncState, hasLostState: boolean): boolean =>
  !hasLostState || (mode !== ResyncMode.KERNEL && (mode !== ResyncMode.REBUILD || legs.length > 1));

/**
 * How a table with a disk log begins.
 *
 * @param record of the image. Null: it may not know of every write that a leg lacks.
 * @param isTrusted the image's bits describe these legs.
 */
export function planResync(
  record: ImageRecord | null,
  subject: ImageSubject,
  isTrusted: boolean,
): ResyncState {
  if (record?.tracksLegs !== true) return FROM_FIRST_LEG;
  const { devices = [] } = subject;
  const sources = devices.flatMap((leg, at) =>
    isRecordedComplete(leg, record, subject) && !isUnproven(subject, at) ? at : [],
  );
  if (sources[0] !== 0) return FROM_FIRST_LEG;
  if (isTrusted)
    return {
      mode: sources.length === devices.length ? ResyncMode.RESYNC : ResyncMode.REBUILD,
      legs: sources,
    };
  // Unless it brings another leg, the operator may have loaded this table because a leg is wrong.
  const isGrown = sources.length === record.inTable && devices.length > record.inTable;
  const hasNewLeg = devices.some((leg) =>
    leg.identity === null ? entryOf(leg, record, subject) === undefined : !record.legs.includes(leg.identity),
  );
  const mayHaveNewLeg = isGrown || hasNewLeg || devices.some((_, at) => isUnproven(subject, at));
  return mayHaveNewLeg ? { mode: ResyncMode.REBUILD, legs: sources } : FROM_FIRST_LEG;
}

/**
 * How a table goes on that is in use, and whose first leg was recorded as stale under it. That leg is in the table
 * still, so it lacks only dirty regions. Returns the subject for the next record, whose `sources` are copied on
 * demand. Null: the record is not of this table, or may not know of all failures.
 */
export function planUnfinishedDrop(record: ImageRecord | null, subject: ImageSubject): ImageSubject | null {
  const { devices: found = [], boot } = subject;
  if (record?.tracksLegs !== true || record.boot !== boot || !describes(record, found)) return null;
  if (found.some(({ identity }, at) => identity !== null && identity !== record.legs[at])) return null;
  // A failed leg may have no label to read. The record would take it for a new leg, and call the first one complete.
  const devices = record.devices.slice(0, record.inTable);
  const sources = devices.flatMap((leg, at) => (isComplete(leg) ? at : []));
  if (sources.length === 0 || sources[0] === 0) return null;
  const legs = devices.map(({ identity }) => identity);
  return { ...subject, devices, legs, sources, doubt: null, tracksLegs: true };
}

function isRecordedComplete(
  leg: FoundLeg & Pick<RecordedLeg, 'offsetSectors'>,
  record: ImageRecord,
  subject: ImageSubject,
): boolean {
  const entry = entryOf(leg, record, subject);
  return entry?.staleSince === null && entry.offsetSectors === leg.offsetSectors;
}

/** A disk is never taken for a recorded leg by its place in the table: it could be an empty one. */
function entryOf(
  leg: FoundLeg,
  record: ImageRecord,
  { legs, boot = null }: ImageSubject,
): RecordedLeg | undefined {
  const isSole = (all: readonly LegIdentity[]): boolean =>
    all.filter((other) => other === leg.identity).length === 1;
  const hasIdentity = leg.identity !== null && isSole(legs) && isSole(record.legs);
  const isSame = ({ identity, deviceNumber, sequence }: RecordedLeg): boolean =>
    hasIdentity
      ? identity === leg.identity
      : boot !== null &&
        boot === record.boot &&
        deviceNumber === leg.deviceNumber &&
        sequence === leg.sequence;
  return record.devices.find(isSame);
}

const ANSWERED_EARLY = 4 << RECORD_LEGS_MAX;
const ON_DEMAND = 2 * ANSWERED_EARLY;

/**
 * As `CoreLog.resyncState` keeps it: the mode in two bits, a bit for each leg, then `hasAnsweredEarly`. The next
 * bit turns `HALTED` into `ON_DEMAND`.
 */
export function encodeResync({ mode, legs, hasAnsweredEarly }: ResyncState): number {
  const modeBits = mode === ResyncMode.ON_DEMAND ? ResyncMode.HALTED | ON_DEMAND : mode;
  return legs.reduce((saved, leg) => saved | (4 << leg), modeBits | (hasAnsweredEarly ? ANSWERED_EARLY : 0));
}

export function decodeResync(saved: number): ResyncState {
  const legs = Array.from({ length: RECORD_LEGS_MAX }, (_, leg) => leg);
  return {
    mode: (saved & ON_DEMAND) === 0 ? ((saved & 3) as ResyncMode) : ResyncMode.ON_DEMAND,
    legs: legs.filter((leg) => (saved & (4 << leg)) !== 0),
    ...((saved & ANSWERED_EARLY) === 0 ? {} : { hasAnsweredEarly: true }),
  };
}
