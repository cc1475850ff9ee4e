/** Judges by an image's record whether the image belongs to the mirror that resumes with it. */

import type { RegionBitmap } from '@dmlog/bitmap';
import { readHeader } from './image.js';
import {
  type FoundLeg,
  type ImageRecord,
  type LegIdentity,
  RECORD_LEGS_MAX,
  type RecordedLeg,
  type RecordedLegs,
  readImageRecord,
  writeImageRecord,
} from './image-record.js';
import { matchLegs } from './leg-order.js';
import type { LogParameters, SyncMode } from './parameters.js';
import type { RegionRuns } from './region-runs.js';

export interface ImageDoubt {
  readonly reason: string;
  readonly copies: boolean;
  /**
   * Present if the first leg lacks acknowledged data: the index of the leg that has to be first, from 0.
   * Null: no leg may be first.
   */
  readonly rightFirst?: number | null;
  /** The mirror is in use, and its log cannot be read or trusted yet. RESUME waits, and the daemon reads again. */
  readonly awaitsLog?: true;
  /** With `copies`: only stale legs contradict the image. All regions are copied, and the complete legs stay so. */
  readonly isOfStaleLegs?: true;
  /** With `rightFirst`: all legs of the table but the first have all data. */
  readonly areOthersComplete?: boolean;
  /** Present if the record calls the first leg stale: its complete legs that the table lacks. */
  readonly absent?: Pick<RecordedLegs, 'devices' | 'boot'>;
}

/** The initial content of a new log. */
export interface ImageRenewal {
  readonly legs: RecordedLegs;
  readonly stamp: number;
  /** The legs are equal on stable media. Otherwise all regions are copied. */
  readonly isInSync: boolean;
}

/** The mirror that resumes with an image, as far as the daemon could find out. */
export interface ImageSubject {
  /** What identifies each leg, in the table's order. Stand-ins for missing legs are left out. */
  readonly legs: readonly LegIdentity[];
  /** The same legs, with what the daemon needs to find and name them again. Absent: unknown. */
  readonly devices?: readonly (FoundLeg & Pick<RecordedLeg, 'name' | 'offsetSectors'>)[];
  /**
   * The table has a device that stands in for a missing leg. That leg is to come back, and lacks what is
   * written from now on.
   */
  readonly hasStandIn?: boolean;
  /** The table lacks `handle_errors`, so the kernel writes even if a FLUSH fails. */
  readonly hidesFailures?: boolean;
  /** See {@link ImageRecord.boot}. */
  readonly boot?: string | null;
  /**
   * Record all legs but the first as stale while regions are out of sync. The kernel writes such regions to
   * the first leg alone, and acknowledges that (dm-raid1.c, do_writes).
   */
  readonly recordsResync?: boolean;
  /** Places in the table of legs that have all data and will get all writes. They are recorded as complete. */
  readonly sources?: readonly number[];
  /**
   * Numbers of devices whose identity is a guess. Such a device may be a new disk, and the disk that has the
   * identity may be outside the table. So it is recorded as stale, unless it is the first. It also lacks all
   * regions, unless the recorded table had this very device.
   */
  readonly unproven?: readonly string[];
  /**
   * A leg can be found again only by its label. A missing leg whose label was never read is forgotten, if two
   * others stay.
   */
  readonly isLabelled?: boolean;
  /** See {@link ImageRecord.tracksLegs}. The daemon promises it for this table. */
  readonly tracksLegs?: boolean;
  /** The image is outdated, and a new log begins on the device. */
  readonly renewal?: ImageRenewal;
  /** The image could not be read or trusted, and may record stale legs. A founder writes it only after a read. */
  readonly keepsRecord?: boolean;
  /** Why no clustered log may begin now, whatever its legs hold. */
  readonly refusal?: string;
  /** Regions that hold no data. No leg lacks them, even if the image is not trusted. Absent: unknown. */
  readonly unwritten?: RegionBitmap;
  /** Regions that may have been written while the image took no mark. They are dirty, whatever else is known. */
  readonly unlogged?: RegionRuns;
  /** For a kernel that has reconnected: each region that it has marked is dirty on the image. */
  readonly hasAllMarks?: boolean;
  /** Seconds since 1970. */
  readonly now?: number;
  /**
   * Why the image does not apply to these legs. Null: {@link judgeRecord} decides. `copies` false: the first
   * leg must not be copied to the others either, so nothing is recovered and nothing written.
   */
  readonly doubt: ImageDoubt | null;
}

/** Whether the leg at this place of the table is {@link ImageSubject.unproven}. */
export const isUnproven = (
  { devices = [], unproven = [] }: Pick<ImageSubject, 'devices' | 'unproven'>,
  at: number,
): boolean => at > 0 && unproven.includes(devices[at]?.deviceNumber ?? '');

/** Whether an image's record fits the mirror that resumes with it. */
export type RecordVerdict =
  /** The image belongs to this mirror, or has no record. */
  | { readonly kind: 'same' }
  /**
   * The record fits, but some leg has no identity of its own. Only a comparison of the legs' data can decide.
   */
  | { readonly kind: 'unsure' }
  /**
   * The image's bits do not apply to this mirror. `isFirstLeg`: the unknown leg is the first, and would be
   * copied over legs that the log knows.
   */
  | { readonly kind: 'other'; readonly reason: string; readonly isFirstLeg: boolean };

/**
 * Whether the image describes the mirror of `parameters` with these legs, in the table's order. Null: the
 * legs are unknown.
 */
export function judgeRecord(
  image: Uint8Array,
  parameters: LogParameters,
  legs: readonly LegIdentity[] | null,
): RecordVerdict {
  const record = readImageRecord(image);
  if (record === null) return { kind: 'same' };
  const other = (reason: string, isFirstLeg = false) => ({ kind: 'other', reason, isFirstLeg }) as const;
  if (record.regionSizeSectors !== parameters.regionSizeSectors)
    return other(
      `its regions have ${record.regionSizeSectors} sectors, those of the table ${parameters.regionSizeSectors}`,
    );
  if (legs === null) return { kind: 'same' };
  const unidentifiedCount = record.legs.filter((leg) => leg === null).length;
  const unknownLegs = legs.filter((leg) => leg !== null && !record.legs.includes(leg));
  if (legs.length > record.legs.length)
    return other(
      `the mirror had ${record.legs.length} legs and has ${legs.length}`,
      isFirstLegUnknown(legs, record),
    );
  if (unknownLegs.length > unidentifiedCount)
    return other('a leg is another device', isFirstLegUnknown(legs, record));
  const areIdentified = [record.legs, legs].every(
    (all) => !all.includes(null) && new Set(all).size === all.length,
  );
  return areIdentified || record.madeByNosync ? { kind: 'same' } : { kind: 'unsure' };
}

/**
 * The former last region, if it was short and has grown with the target. Its new part was never synced. −1:
 * there is none.
 */
export function grownRegion(record: ImageRecord, parameters: LogParameters): number {
  const { targetSectors, regionSizeSectors } = record;
  const isGrown = parameters.targetSectors > targetSectors && targetSectors % regionSizeSectors !== 0;
  return isGrown ? Math.floor(targetSectors / regionSizeSectors) : -1;
}

/** Whether the record lacks the first leg, and lists one of the others. */
function isFirstLegUnknown(
  [first = null, ...others]: readonly LegIdentity[],
  { legs }: ImageRecord,
): boolean {
  return first !== null && !legs.includes(first) && others.some((leg) => leg !== null && legs.includes(leg));
}

/** Why none of the image's bits apply to this mirror, or null. */
export function distrustReason(
  image: Uint8Array,
  parameters: LogParameters,
  subject: ImageSubject | null,
): string | null {
  const verdict = judgeRecord(image, parameters, subject?.legs ?? null);
  return subject?.doubt?.reason ?? (verdict.kind === 'other' ? verdict.reason : null);
}

/** For a log whose kernel has reconnected: it may have written any region since `nosync` was true. */
export const withoutNosync = (parameters: LogParameters): LogParameters =>
  parameters.syncMode === 'nosync' ? { ...parameters, syncMode: 'default' } : parameters;

/**
 * `clean` was read from the image. Removes the regions for which the image does not describe this mirror.
 * Returns why no region is left, or null.
 */
export function keepTrustedRegions(
  image: Uint8Array,
  parameters: LogParameters,
  subject: ImageSubject | null,
  clean: RegionBitmap,
): string | null {
  const reason = distrustReason(image, parameters, subject);
  const record = readImageRecord(image);
  if (reason !== null || (subject !== null && mayHaveNewDisk(record, subject))) clean.fill(false);
  const isLast = record !== null && readHeader(image).regionCount === record.regionCount;
  const grown = isLast ? grownRegion(record, parameters) : -1;
  if (grown >= 0) clean.clear(grown);
  return reason;
}

/** The legs of the recorded table, if that was in this boot. Device numbers mean nothing in another. */
export const tableInBoot = (record: RecordedLegs | null, boot: ImageSubject['boot']): RecordedLeg[] =>
  record !== null && record.boot === boot ? record.devices.slice(0, record.inTable) : [];

function mayHaveNewDisk(record: RecordedLegs | null, subject: ImageSubject): boolean {
  const had = tableInBoot(record, subject.boot);
  return (subject.devices ?? []).some(
    ({ deviceNumber }, at) =>
      isUnproven(subject, at) && !had.some((leg) => leg.deviceNumber === deviceNumber),
  );
}

/** How far an image was trusted. */
export interface ImageTrust {
  /** Some of the image's bits are trusted, so its record keeps {@link ImageRecord.madeByNosync}. */
  readonly isOld: boolean;
  /** The image belongs to this mirror, clean or not. Otherwise the first leg is copied to the others. */
  readonly isBelieved: boolean;
  /** All regions are clean: no leg that the mirror has lacks anything. */
  readonly isWhole: boolean;
}

/**
 * Records in the image which mirror it belongs to, if that is known. Returns true if the record has changed.
 */
export function describeImage(
  image: Uint8Array,
  parameters: LogParameters,
  subject: ImageSubject | null,
  trust: ImageTrust,
): boolean {
  const before = readImageRecord(image);
  const { renewal } = subject ?? {};
  const legs =
    renewal?.legs ?? (subject === null ? before : legsOfTable(before, subject, parameters.syncMode, trust));
  if (legs === null || legs.devices.length > RECORD_LEGS_MAX) return false;
  const { syncMode, targetSectors, regionSizeSectors, regionCount } = parameters;
  const madeByNosync = syncMode === 'nosync' || (trust.isOld && (before?.madeByNosync ?? true));
  const { devices, inTable, boot } = legs;
  const geometry = { targetSectors, regionSizeSectors, regionCount };
  const stamp = renewal?.stamp ?? before?.stamp;
  const tracksLegs = subject?.tracksLegs;
  return writeImageRecord(image, { ...geometry, stamp, madeByNosync, tracksLegs, devices, inTable, boot });
}

/** The legs of the table, each as stale as it was, and behind them those that the mirror goes on without. */
export function legsOfTable(
  before: RecordedLegs | null,
  {
    legs,
    devices,
    hasStandIn = false,
    recordsResync = false,
    sources = [],
    unproven = [],
    isLabelled = false,
    boot = null,
    now = 1,
  }: ImageSubject,
  syncMode: SyncMode,
  { isBelieved, isWhole }: ImageTrust,
): RecordedLegs {
  const found =
    devices ??
    legs.map((identity) => ({ identity, deviceNumber: null, sequence: null, offsetSectors: 0, name: '' }));
  const entries = before === null ? [] : matchLegs(before, found, boot);
  const inTable = found.map((leg, i): RecordedLeg => {
    if (sources.includes(i)) return { ...leg, staleSince: null, isNew: false };
    const entry = entries[i] ?? null;
    const wasStale = isBelieved && entry?.staleSince != null;
    if (recordsResync && i > 0 && !wasStale) return { ...leg, staleSince: now, isNew: true };
    if (isBelieved && entry !== null) return { ...leg, staleSince: entry.staleSince, isNew: entry.isNew };
    // Also under a trusted image without a record: its first resync may not have ended.
    const isNew = i > 0 && syncMode !== 'nosync';
    return { ...leg, staleSince: isNew ? now : null, isNew };
  });
  // Without a stand-in, an operator has removed the leg. A leg that was new is copied whole if it comes back.
  const isMissed = (leg: RecordedLeg): boolean =>
    !entries.includes(leg) && (hasStandIn || (leg.staleSince !== null && !leg.isNew));
  // Even if the bits are not trusted, the record still holds for the very same legs.
  const isSameMirror =
    isBelieved || (syncMode === 'default' && found.every((_, i) => entries[i]?.identity != null));
  const missing = (isSameMirror ? (before?.devices ?? []) : [])
    .filter(isMissed)
    .map((leg) => ({ ...leg, staleSince: leg.staleSince ?? now, isNew: false }));
  const findable = missing.filter(({ identity }) => !isLabelled || identity !== null);
  const awaited = inTable.length + findable.length < 2 ? missing : findable;
  // The legs that left first are forgotten, and are new if they come back.
  const room = Math.max(0, RECORD_LEGS_MAX - inTable.length);
  const all = { devices: [...inTable, ...awaited.slice(0, room)], inTable: inTable.length, boot };
  const judged = (isWhole ? wholeLegs(all) : all).devices.map((leg, i) =>
    isUnproven({ devices: found, unproven }, i) ? { ...leg, staleSince: leg.staleSince ?? now } : leg,
  );
  return { ...all, devices: judged };
}

/** The record of these legs after those of the table were copied. */
export function wholeLegs(legs: RecordedLegs): RecordedLegs {
  const devices = legs.devices.map((leg, i) =>
    i < legs.inTable ? { ...leg, staleSince: null, isNew: false } : leg,
  );
  return { ...legs, devices };
}

/** Whether a leg of the table lacks data. */
export const isCopying = ({ devices, inTable }: RecordedLegs): boolean =>
  devices.some(({ staleSince }, i) => i < inTable && staleSince !== null);

/** Replaces the legs in the image's record. The image must belong to this mirror, or have no record. */
export function changeLegs(image: Uint8Array, parameters: LogParameters, legs: RecordedLegs): void {
  const { targetSectors, regionSizeSectors, regionCount } = parameters;
  const { madeByNosync = true, stamp, tracksLegs } = readImageRecord(image) ?? {};
  const { devices, inTable, boot } = legs;
  writeImageRecord(image, {
    targetSectors,
    regionSizeSectors,
    regionCount,
    madeByNosync,
    tracksLegs,
    stamp,
    devices,
    inTable,
    boot,
  });
}

/** Takes `tracksLegs` and `hasSurvivors` out of the image's record. True if either was there. */
export function stopTrackingLegs(image: Uint8Array): boolean {
  const record = readImageRecord(image);
  return record !== null && writeImageRecord(image, { ...record, tracksLegs: false, hasSurvivors: false });
}
