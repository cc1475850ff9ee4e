import type { LogParameters } from '@dmlog/log';
import { type ImageSubject, isComplete } from '@dmlog/log/internal';
import type { Served } from '../requests/served.js';

/** The table that has just ended had the length of the next one, and its log knows of no lost write. */
const hasEndedSoundly = ({ parameters, log, hasLostWrites }: Served, next: LogParameters): boolean =>
  parameters.targetSectors === next.targetSectors &&
  log.summary().needsTable == null &&
  hasLostWrites !== true;

/** Whether the table that has just ended had the length and the legs of the next one, and has left them equal. */
export function hasLeftEqual(previous: Served, next: LogParameters, { devices = [] }: ImageSubject): boolean {
  // A disk log also flushes the legs and counts the kernel's events by itself.
  if (previous.endCheck == null || (previous.endCheck === 'unsure' && previous.device === null)) return false;
  const { inSyncCount, regionCount } = previous.log.summary();
  const had = previous.recordedLegs?.devices.slice(0, previous.recordedLegs.inTable) ?? [];
  const areSame =
    had.length === devices.length &&
    had.every(
      ({ deviceNumber, offsetSectors, staleSince }, i) =>
        staleSince === null &&
        deviceNumber === devices[i]?.deviceNumber &&
        offsetSectors === devices[i].offsetSectors,
    );
  return areSame && inSyncCount === regionCount && hasEndedSoundly(previous, next);
}

/**
 * The places in the next table of the legs that a table with a core log has just left complete. They are equal too,
 * because such a log calls a second leg complete only after its copy. Empty unless the next table drops or rebuilds a
 * leg, and keeps two complete ones with one of them first: an operator may reload in order to copy everything.
 */
export function keptSources(previous: Served, next: LogParameters, { devices = [] }: ImageSubject): number[] {
  const { endCheck, recordedLegs, parameters } = previous;
  if (endCheck !== 'sure' || parameters.device != null || !hasEndedSoundly(previous, next)) return [];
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
