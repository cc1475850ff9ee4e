/** Reads a mirror's legs from their record, and puts changes into it. Pure. */
import type { RecordedLeg, RecordedLegs } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';
import type { Leg, MirrorLegs } from './legs.js';

const hasOwnIdentity = ({ identity }: RecordedLeg, all: readonly RecordedLeg[]): boolean =>
  identity !== null && all.filter((other) => other.identity === identity).length === 1;

/** The {@link Leg.id} of an entry. It has the parameters of a callback of `Array.map`. */
function idOf(entry: RecordedLeg, at: number, all: readonly RecordedLeg[]): string {
  const { identity, deviceNumber, sequence, offsetSectors } = entry;
  return hasOwnIdentity(entry, all) ? `${identity}` : `${deviceNumber ?? at}/${sequence}/${offsetSectors}`;
}

export function legsOfRecord({ devices, inTable }: RecordedLegs): MirrorLegs {
  const legs = devices.map((entry, at): Leg => ({ ...entry, id: idOf(entry, at, devices) }));
  return { used: legs.slice(0, inTable), missing: legs.slice(inTable) };
}

/** The legs for a cluster. Null unless each has an identity of its own: nodes could not know which disk is meant. */
export function sharedOf(record: RecordedLegs | null): MirrorLegs | null {
  if (record === null || record.inTable === 0) return null;
  return record.devices.every((entry) => hasOwnIdentity(entry, record.devices)) ? legsOfRecord(record) : null;
}

/** The record of a cluster's legs. `numbers`: `major:minor` on this machine, by identity. */
export function recordedOf(
  { used, missing }: MirrorLegs,
  numbers: ReadonlyMap<string, string> = new Map(),
): RecordedLegs {
  const devices = [...used, ...missing].map(({ id, ...leg }) => ({
    ...leg,
    deviceNumber: numbers.get(id) ?? null,
    sequence: null,
  }));
  return { devices, inTable: used.length, boot: null };
}

/** The record of the same table, in which the legs are as stale as in `legs`. The next table records its own order. */
export function withStaleOf(record: RecordedLegs, { used, missing }: MirrorLegs): RecordedLegs {
  const devices = record.devices.map((entry, at) => {
    const id = idOf(entry, at, record.devices);
    const { staleSince, isNew } = [...used, ...missing].find((leg) => leg.id === id) ?? entry;
    return { ...entry, staleSince, isNew };
  });
  return { ...record, devices };
}

/**
 * `next`, in which a leg also stays stale that `current` calls so: it may have become stale since `next` was
 * planned. Both have the same legs. Null: no complete leg would be left.
 */
export function withStaleKept(next: RecordedLegs, current: RecordedLegs | null): RecordedLegs | null {
  const devices = next.devices.map((leg, i) => {
    const known = current?.devices[i];
    return isComplete(leg) && known !== undefined && !isComplete(known) ? known : leg;
  });
  return devices.some(isComplete) ? { ...next, devices } : null;
}

/**
 * The record in which this stale leg counts as new. A table without such a leg forgets it, and waits for any other
 * stale one. Null: no stale leg has this identity to itself.
 */
export function withForgettable(record: RecordedLegs, identity: string): RecordedLegs | null {
  const leg = record.devices.find((one) => one.identity === identity && hasOwnIdentity(one, record.devices));
  if (leg === undefined || isComplete(leg)) return null;
  return { ...record, devices: record.devices.map((one) => (one === leg ? { ...one, isNew: true } : one)) };
}

/** Whether the record is that of a table with these legs. */
export function describes(
  { devices, inTable }: RecordedLegs,
  legs: readonly { deviceNumber: string | null }[],
): boolean {
  return (
    legs.length === inTable && legs.every(({ deviceNumber }, i) => deviceNumber === devices[i]?.deviceNumber)
  );
}

/** Legs that the mirror goes on without, and that are to come back. */
export function missingLegs({ devices, inTable }: RecordedLegs): readonly RecordedLeg[] {
  return devices.slice(inTable);
}

/** `major:minor` of the table's legs that are recorded as stale. */
export const staleInTable = ({ devices, inTable }: RecordedLegs): string[] =>
  devices
    .slice(0, inTable)
    .flatMap(({ staleSince, deviceNumber }) => (staleSince === null ? [] : (deviceNumber ?? [])));
