import type { LogParameters } from '@dmlog/log';
import type { ImageSubject } from '@dmlog/log/internal';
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
