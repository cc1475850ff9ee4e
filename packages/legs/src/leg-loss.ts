/**
 * Plans the next table and the next record of a mirror's legs, from what the kernel and the log report. Pure.
 */
import type { LegHealth } from '@dmlog/device-mapper';
import type { RecordedLeg, RecordedLegs } from '@dmlog/log';
import { isComplete, sourceFirst } from '@dmlog/log/internal';

/** A leg of the live table. */
export interface SeenLeg {
  readonly deviceNumber: string;
  readonly health: LegHealth;
}

export type LossPlan =
  /** All legs work, or there is nothing that another table would improve. */
  | { readonly kind: 'none' }
  /** Every leg with all data is dead: writes wait. With no leg alive the kernel fails them. */
  | { readonly kind: 'stuck'; readonly dead: readonly RecordedLeg[] }
  /** First the record has to be on stable media, then the table has to be reloaded with `legs`. */
  | {
      readonly kind: 'leave';
      readonly record: RecordedLegs;
      /** In the order of the next table. */
      readonly legs: readonly RecordedLeg[];
      readonly dead: readonly RecordedLeg[];
    };

/**
 * What to do when a leg may have failed.
 *
 * @param recorded the legs as the log device records them.
 * @param isInSync all regions are in sync. Otherwise the kernel also holds writes after a failed read
 *   (dm-raid1.c, do_writes).
 * @param now seconds since 1970.
 */
export function planLoss(
  seen: readonly SeenLeg[],
  recorded: RecordedLegs,
  isInSync: boolean,
  now: number,
): LossPlan {
  const isDead = ({ health }: SeenLeg): boolean => health !== 'A' && !(health === 'R' && isInSync);
  const known = seen.map((leg) => recorded.devices.find((entry) => entry.deviceNumber === leg.deviceNumber));
  // The daemon leaves a table alone that the record does not describe.
  if (known.length === 0 || known.some((entry) => entry === undefined)) return { kind: 'none' };
  const entries = known as RecordedLeg[];
  const dead = entries.filter((_, i) => isDead(seen[i] as SeenLeg));
  if (dead.length === 0) return { kind: 'none' };
  const alive = entries.filter((entry) => !dead.includes(entry));
  const legs = sourceFirst(alive, isComplete);
  if (legs === null) return { kind: 'stuck', dead };
  const devices = recorded.devices.map((entry) =>
    dead.includes(entry) ? { ...entry, staleSince: entry.staleSince ?? now, isNew: false } : entry,
  );
  return { kind: 'leave', record: { ...recorded, devices }, legs, dead };
}

/**
 * The record for a kernel that may write the first leg alone, and acknowledge that. Without `handle_errors` it
 * does so until the reload, in each region that a leg has failed.
 */
export function withFirstAlone(record: RecordedLegs, now: number): RecordedLegs {
  const [first, ...others] = record.devices;
  if (first === undefined || !isComplete(first)) return record;
  const stale = others.map((leg) => (isComplete(leg) ? { ...leg, staleSince: now, isNew: true } : leg));
  return { ...record, devices: [first, ...stale] };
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

/** The same legs, but those with these device numbers count as failed, whatever health the kernel reports. */
export function withFailed(seen: readonly SeenLeg[], failed: readonly string[]): SeenLeg[] {
  return seen.map((leg) => (failed.includes(leg.deviceNumber) ? { ...leg, health: 'S' } : leg));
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
