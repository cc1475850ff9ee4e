import { findLeg } from '@dmlog/block-device/internal';
import type { RecordedLeg, RecordedLegs } from '@dmlog/log';
import { type ImageDoubt, type ImageSubject, matchLegs } from '@dmlog/log/internal';
import { isReadable, passesFlush } from '../failover/leg-probe.js';
import type { LegSearch } from '../failover/leg-search.js';
import type { WatchedMirror } from './watched-mirror.js';

/** `passesFlush` for a leg of a local mirror. False once its table has ended: the next would miss the failure. */
export async function flushLeg(
  { isLive, recorded, failures }: WatchedMirror,
  leg: RecordedLeg,
  flush: LegSearch['flush'],
): Promise<boolean> {
  if (!isLive) return false;
  const flushing = passesFlush(leg, flush, () => {
    // No other leg has what a lone leg has lost.
    if (recorded?.inTable !== 1) failures.addLostCaches([leg.deviceNumber ?? '']);
  });
  failures.flushBegins(flushing);
  return flushing;
}

/**
 * Flushes each leg of the table, to find a dead one that the kernel's letters do not show. After a failed
 * flush the kernel sets them back to `A` with its next I/O (dm-raid1.c, reset_ms_flags). Resolves with the device
 * numbers of those that fail. Null: all do, so the fault may be this process's.
 */
export async function findUnflushable(
  mirror: WatchedMirror,
  { devices, inTable }: RecordedLegs,
  flush: LegSearch['flush'],
): Promise<string[] | null> {
  const legs = devices.slice(0, inTable);
  const flushed = await Promise.all(legs.map((leg) => flushLeg(mirror, leg, flush)));
  return flushed.includes(true)
    ? legs.flatMap((leg, at) => (flushed[at] ? [] : (leg.deviceNumber ?? '')))
    : null;
}

/**
 * Finds a first leg that has died unnoticed. Once the table has begun, the other legs count as being copied
 * from it, and the mirror cannot go on with them. If no leg works, any may be the one that comes back. Null: the
 * table may begin. Never rejects.
 */
export async function doubtDeadFirst(
  record: RecordedLegs | null,
  { devices = [], boot = null, hidesFailures = false }: ImageSubject,
): Promise<ImageDoubt | null> {
  const [first, ...others] = devices;
  if (record === null || first === undefined || others.length === 0) return null;
  // Until the next table, the kernel reads from any of the others.
  if (matchLegs(record, devices, boot).some((leg) => leg?.staleSince !== null)) return null;
  if ((await isReadable(first)) !== false) return null;
  const readable = await Promise.all(others.map(isReadable));
  if (readable.every((is) => is === false) && !hidesFailures && (await areAllPlugged(devices)))
    return { reason: 'no leg can be read', copies: false, areOthersComplete: true };
  const rightFirst = readable.indexOf(true) + 1;
  const reason = `the first leg, ${first.name || first.deviceNumber}, cannot be read`;
  return rightFirst === 0 ? null : { reason, copies: false, rightFirst, areOthersComplete: true };
}

/** A pulled disk comes back under another number, and `refresh` finds it only by the record of a table that began. */
const areAllPlugged = (legs: readonly Pick<RecordedLeg, 'deviceNumber'>[]): Promise<boolean> =>
  Promise.all(legs.map(({ deviceNumber }) => findLeg(deviceNumber ?? ''))).then(
    () => true,
    () => false,
  );
