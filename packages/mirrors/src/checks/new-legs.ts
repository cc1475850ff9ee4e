/** What a new leg is checked against, for local and clustered mirrors alike. */
import type { TableLeg } from '@dmlog/device-mapper';
import { inUse, lookAtLeg, type TypedDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { areTwins, sectorBytesOf, twinsRefusal } from './device-fit.js';
import { requireApart } from './mirror-checks.js';

/** The logical sector size of a live mirror with these legs. */
export async function liveSectorBytes(
  legs: readonly TableLeg[],
  environment: MirrorEnvironment,
): Promise<number> {
  // A disk that was pulled is in the table until the daemon drops it.
  return sectorBytesOf(
    await Promise.all(legs.map(({ device }) => lookAtLeg(device, environment).catch(() => null))),
  );
}

/**
 * @param staying the legs that stay, and the log device.
 * @throws CommandFailure if a new leg is in use, overlaps another device of the mirror, or has its id.
 */
export function requireNewLegsApart(added: readonly TypedDevice[], staying: readonly TypedDevice[]): void {
  for (const [i, leg] of added.entries()) {
    if (leg.isClaimed === true) throw inUse(leg);
    for (const other of [...staying, ...added.slice(i + 1)]) {
      requireApart({ legs: [other, leg], log: null }, ['a device of the mirror', 'the new leg']);
      if (areTwins(other, leg)) throw twinsRefusal(other, leg);
    }
  }
}
