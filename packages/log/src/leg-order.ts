/**
 * Which legs a mirror may begin with. The kernel copies from the first leg of a table, and reads it where the
 * legs differ.
 */
import type { FoundLeg, LegIdentity, RecordedLeg, RecordedLegs } from './image-record.js';

/**
 * What the record says of a device.
 * - `complete`: the device has all data.
 * - `stale`: the device lacks acknowledged writes, or is new.
 * - `unknown`: the device cannot be matched to a recorded leg, and some recorded legs are stale.
 */
export type LegStanding = 'complete' | 'stale' | 'unknown';

export interface LegOrder {
  /** Indices of the devices, in the order that a table must have. Null: no table may be made of them. */
  readonly order: readonly number[] | null;
  /** The standing of each device. */
  readonly standings: readonly LegStanding[];
  /** Recorded legs with all data that are not among the devices, as far as that is known. */
  readonly missing: readonly RecordedLeg[];
}

/** Whether the leg has every acknowledged write. */
export const isComplete = ({ staleSince }: Pick<RecordedLeg, 'staleSince'>): boolean => staleSince === null;

/**
 * The legs in the order of a table: the first that may be the source of a copy leads, and the others keep
 * their places. Null: none may.
 */
export function sourceFirst<Leg>(
  legs: readonly Leg[],
  isSource: (leg: Leg, index: number) => boolean,
): Leg[] | null {
  const first = legs.findIndex(isSource);
  return first < 0 ? null : [legs[first] as Leg, ...legs.filter((_, i) => i !== first)];
}

/**
 * Orders devices for a table. The caller gives them in the order that it wants. A complete leg comes first,
 * and all others keep their places.
 *
 * @param record of the mirror's log; null: it has none, and any order is as good.
 * @param boot in which the device numbers hold, as in the record.
 */
export function orderLegs(
  record: RecordedLegs | null,
  devices: readonly FoundLeg[],
  boot: string | null,
): LegOrder {
  const indices = devices.map((_, i) => i);
  const isWhole = record === null || record.devices.every(isComplete);
  if (isWhole) return { order: indices, standings: devices.map(() => 'complete'), missing: [] };
  const entries = matchLegs(record, devices, boot);
  const identityOf = soleIdentity(record, devices);
  // A device without an identity may be any of these legs.
  const unidentified = record.devices.filter((leg) => identityOf(leg) === null && !entries.includes(leg));
  const standings = devices.map((device, i): LegStanding => {
    const entry = entries[i] ?? null;
    if (entry !== null) return isComplete(entry) ? 'complete' : 'stale';
    if (identityOf(device) !== null || unidentified.every(({ staleSince }) => staleSince !== null))
      return 'stale';
    return 'unknown';
  });
  const missing = record.devices.filter((leg) => isComplete(leg) && !entries.includes(leg));
  return { order: sourceFirst(indices, (i) => standings[i] === 'complete'), standings, missing };
}

/**
 * Finds the recorded leg for each device, or null. A device is matched by its identity. Without one it is
 * matched by its number, which holds for one boot. After that, legs without identity are taken to be in the
 * mirror's original order, unless the mirror has gone on without one of them. If one of them was being
 * rebuilt, all must also be present, and none may have the former name of another.
 */
export function matchLegs(
  record: RecordedLegs,
  devices: readonly (FoundLeg & { readonly name?: string })[],
  boot: string | null,
): (RecordedLeg | null)[] {
  const isSameBoot = boot !== null && record.boot === boot;
  const identityOf = soleIdentity(record, devices);
  const isSame = (leg: RecordedLeg, device: FoundLeg): boolean =>
    identityOf(device) === null && identityOf(leg) === null
      ? isSameBoot &&
        device.deviceNumber !== null &&
        leg.deviceNumber === device.deviceNumber &&
        leg.sequence === device.sequence
      : identityOf(leg) === identityOf(device);
  const found = devices.map((device) => record.devices.find((leg) => isSame(leg, device)) ?? null);
  const left = record.devices.filter((leg) => identityOf(leg) === null && !found.includes(leg));
  const unidentified = devices.filter((device, i) => identityOf(device) === null && found[i] === null);
  const hasMoved = ({ name = '' }: (typeof devices)[number], i: number): boolean =>
    name !== '' && name !== left[i]?.name && left.some((leg) => leg.name === name);
  const areInPlace = unidentified.length >= left.length && !unidentified.some(hasMoved);
  if (left.some(({ staleSince, isNew }) => staleSince !== null && !(isNew && areInPlace))) return found;
  return devices.map(
    (device, i) => found[i] ?? (identityOf(device) === null ? (left.shift() ?? null) : null),
  );
}

/** Gives a leg's identity, or null if two recorded legs or two devices have it, as in a USB enclosure. */
function soleIdentity(record: RecordedLegs, devices: readonly FoundLeg[]): (leg: FoundLeg) => LegIdentity {
  const isShared = (legs: readonly FoundLeg[], identity: LegIdentity): boolean =>
    legs.filter((leg) => leg.identity === identity).length > 1;
  return ({ identity }) =>
    isShared(record.devices, identity) || isShared(devices, identity) ? null : identity;
}
