import type { LogParameters } from '@dmlog/log';
import { type ImageSubject, isComplete } from '@dmlog/log/internal';
import type { Served } from '../requests/served.js';

/** Whether the table that has just ended had the length and the legs of the next one, and has left them equal. */
export function hasLeftEqual(
  previous: Served,
  { targetSectors }: LogParameters,
  { devices = [] }: ImageSubject,
): boolean {
  // A disk log also flushes the legs and counts the kernel's events by itself.
  if (previous.endCheck == null || (previous.endCheck === 'unsure' && previous.device === null)) return false;
  const { inSyncCount, regionCount, needsTable } = previous.log.summary();
  const had = previous.recordedLegs?.devices.slice(0, previous.recordedLegs.inTable) ?? [];
  const areSame =
    had.length === devices.length &&
    had.every(
      ({ deviceNumber, offsetSectors, staleSince }, i) =>
        staleSince === null &&
        deviceNumber === devices[i]?.deviceNumber &&
        offsetSectors === devices[i].offsetSectors,
    );
  const isSound = inSyncCount === regionCount && needsTable == null && previous.hasLostWrites !== true;
  return previous.parameters.targetSectors === targetSectors && areSame && isSound;
}

/**
 * The places in the next table of the legs that a table with a core log has just left complete. They are equal too,
 * because such a log calls a second leg complete only after its copy. Empty unless the next table drops or rebuilds a
 * leg, and keeps two complete ones with one of them first: an operator may reload in order to copy everything.
 */
export function keptSources(
  { endCheck, recordedLegs, parameters, log, hasLostWrites }: Served,
  { targetSectors }: LogParameters,
  { devices = [] }: ImageSubject,
): number[] {
  const isSound = endCheck === 'sure' && log.summary().needsTable == null && hasLostWrites !== true;
  if (!isSound || parameters.device != null || parameters.targetSectors !== targetSectors) return [];
  const had = recordedLegs?.devices.slice(0, recordedLegs.inTable) ?? [];
  const sources = devices.flatMap(({ deviceNumber, offsetSectors }, at) =>
    had.some(
      (leg) => isComplete(leg) && leg.deviceNumber === deviceNumber && leg.offsetSectors === offsetSectors,
    )
      ? at
      : [],
  );
  const hasOtherLegs = sources.length < Math.max(had.length, devices.length);
  return sources[0] === 0 && sources.length > 1 && hasOtherLegs ? sources : [];
}
