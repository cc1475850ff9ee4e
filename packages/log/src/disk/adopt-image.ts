import { adoptBits } from '../image.js';
import { readImageRecord } from '../image-record.js';
import { describeImage, type ImageSubject, keepTrustedRegions, stopTrackingLegs } from '../image-subject.js';
import type { DiskCore } from './disk-core.js';

/** Null when the image in memory was taken over, else why it must be left alone. */
export function adoptImage(
  core: DiskCore,
  reconnected: boolean,
  subject: ImageSubject | null,
): string | null {
  const { image } = core.shadow;
  const { parameters } = core.log;
  const mode = reconnected ? 'default' : parameters.syncMode;
  // The daemon has checked the table against the image.
  const isJudged = !reconnected || subject?.isLabelled === true || subject?.recordsResync !== undefined;
  const refusal = adoptBits(image, core.log.regionCount, mode, core.clean);
  if (refusal !== null) return refusal;
  if (subject?.renewal !== undefined) core.clean.fill(subject.renewal.isInSync);
  else if (isJudged ? mode === 'default' : subject?.doubt != null)
    core.doubts.untrustedReason = keepTrustedRegions(image, parameters, subject, core.clean);
  if (subject?.unwritten !== undefined) core.clean.or(subject.unwritten);
  for (const [from, to] of subject?.unlogged ?? []) core.clean.clearRange(from, to);
  core.inSync.copyFrom(core.clean);
  if (reconnected && subject?.hasAllMarks !== true) {
    core.doubts.marksUnknown = true;
    core.clean.fill(false);
  }
  // The kernel's log, and older daemons, do not record whether an image began with `nosync`.
  const isOld = mode === 'default' && core.inSync.count > 0;
  const isTrusted = mode === 'default' && core.doubts.untrustedReason === null;
  const isWhole = core.isAllInSync;
  // Otherwise the kernel writes dirty regions to its first leg alone.
  const isNewRecord = isJudged
    ? describeImage(image, parameters, subject, { isOld, isBelieved: isTrusted, isWhole })
    : stopTrackingLegs(image);
  core.awaitsRecord = isNewRecord && (subject?.recordsResync === true || subject?.tracksLegs === true);
  const record = readImageRecord(image);
  core.doubts.legMissing = record !== null && record.devices.length > record.inTable;
  core.doubts.oneLeg = record?.inTable === 1;
  core.shadow.adopt(core.clean, isNewRecord);
  // A labelled log may have its record already, from a write whose epoch was never settled.
  core.awaitsRecord ||= parameters.labelled === true && core.shadow.hasMarks;
  return null;
}

/** What is on the device is unknown: everything is out of sync, and every block has to be written. */
export function adoptUnreadable(core: DiskCore, subject: ImageSubject | null): void {
  core.shadow.distrust();
  core.clean.fill(false);
  core.inSync.fill(false);
  // Without its record a labelled log knows of no other leg. A copy to a stand-in would count as done.
  core.doubts.oneLeg = core.log.parameters.labelled === true || subject?.legs.length === 1;
}
