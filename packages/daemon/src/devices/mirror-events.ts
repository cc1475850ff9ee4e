import { crc32 } from 'node:zlib';
import { type Dmsetup, parseLines, parseMirrorLine, parseMirrorStatus } from '@dmlog/device-mapper';
import { acknowledgesWithout } from '@dmlog/device-mapper/internal';
import type { MapperDevice } from './mapper-control.js';

/**
 * Detects a leg failure that only the kernel saw, from the event count of the mirror's device. A leg that
 * fails an fsync through the mirror may have lost its cache. No request notifies the log. The leg's letter in
 * `dmsetup status` returns to `A` after the next write. Only the event remains (dm-raid1.c: fail_mirror,
 * do_recovery).
 *
 * Without `handle_errors` the event comes with the next write only. Until then only the letter shows it.
 *
 * Pure: the state is two words, which the caller keeps. Zeros: nothing is known.
 *
 * | word 0, bits 0…30 | events that were seen |
 * | word 0, bit 31    | the event that all is in sync is still to come, once in a table's life |
 * | word 1            | a sum over the device's name |
 */
export type EventCounts = readonly [number, number];

const EVENTS = 0x7fff_ffff;
const SYNC_EVENT_DUE = 0x8000_0000;

/** At the first RESUME of a table. Earlier events belong to the table before it. */
export function firstEvents(device: MapperDevice): EventCounts {
  return encode(device, true);
}

/** Compares the mirror's events with those `seen` before. `isInSync`: all regions are in sync now. */
export function judgeEvents(
  seen: EventCounts,
  device: MapperDevice,
  isInSync: boolean,
): { readonly counts: EventCounts; readonly hasFailed: boolean } {
  const [word, name] = seen;
  const { hasFailedLeg = false } = device;
  if (name === 0) return { counts: encode(device, !isInSync), hasFailed: hasFailedLeg };
  let unexplained = (device.events - (word & EVENTS)) & EVENTS;
  // A later check has overtaken this one.
  if (unexplained > EVENTS / 2) return { counts: seen, hasFailed: hasFailedLeg };
  if (unexplained > 0 && name !== sumOf(device)) unexplained--;
  const wasDue = isSyncEventDue(seen);
  const hasSynced = wasDue && isInSync && unexplained > 0;
  if (hasSynced) unexplained--;
  return { counts: encode(device, wasDue && !hasSynced), hasFailed: hasFailedLeg || unexplained > 0 };
}

/** A log that keeps the event count of its table. */
interface CountingLog {
  readonly daemonValues: EventCounts;
  setDaemonValues(values: EventCounts): void;
}

/**
 * Judges the events since the log's last check, and has the log keep the count. Returns an error if a leg has failed.
 *
 * @param hasFailedFlush the log device has failed, which raises an event too. Only the letters count then.
 */
export function takeLegFailure(
  log: CountingLog,
  device: MapperDevice,
  isInSync: boolean,
  hasFailedFlush: boolean,
): Error | null {
  const { counts, hasFailed } = judgeEvents(log.daemonValues, device, isInSync);
  log.setDaemonValues(counts);
  return (hasFailedFlush ? device.hasFailedLeg === true : hasFailed) ? legFailure(device) : null;
}

/** The kernel's worker has not been seen to get a full sync count, and to erase the legs' letters. */
export function isSyncEventDue([word]: EventCounts): boolean {
  return word >>> 31 === 1;
}

/** The error for a leg failure that only an event shows. */
export function legFailure({ name }: MapperDevice): Error {
  return new Error(`the kernel had a leg of ${name} fail (its log names the device)`);
}

function encode(device: MapperDevice, isDue: boolean): EventCounts {
  return [((device.events & EVENTS) | (isDue ? SYNC_EVENT_DUE : 0)) >>> 0, sumOf(device)];
}

function sumOf({ name }: MapperDevice): number {
  return crc32(name) || 1;
}

/**
 * Without `handle_errors` a failed fsync raises no event before the next write. Only the leg's letter shows
 * the failure.
 */
export function hidesFailures(table: readonly string[]): boolean {
  return table.map(parseMirrorLine).some((line) => line !== null && acknowledgesWithout(line));
}

/**
 * Whether a health letter shows that a leg of this device has failed a write, a flush or a copy. Another process runs
 * the query, because the kernel needs this daemon for the answer.
 */
export async function hasFailedLeg(run: Dmsetup, deviceNumber: string): Promise<boolean> {
  const [major = '', minor = ''] = deviceNumber.split(':');
  const lines = parseLines(await run(['status', '--noflush', '--major', major, '--minor', minor]));
  return lines
    .flatMap((line) => parseMirrorStatus(line)?.legs ?? [])
    .some(({ health }) => health === 'D' || health === 'F' || health === 'S');
}
