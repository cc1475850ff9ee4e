/** Which devices a declared mirror begins with. */
import type { FoundLeg, ImageRecord, RecordedLeg, RecordedLegs } from '@dmlog/log';
import { LEG_NAME_BYTES, type LegIdentity, matchLegs, orderLegs } from '@dmlog/log/internal';

/** The devices that `chooseLegs` accepts as legs, and those that it does not. */
export interface ChosenLegs<Leg extends FoundLeg> {
  /** In the declared order; null: the leg is missing. */
  readonly legs: readonly (Leg | null)[];
  /** Devices that have the name of a declared leg, but are unknown to the log. */
  readonly strangers: readonly Leg[];
}

/**
 * Finds each leg, also where its name leads to another disk by now, or to none. The log device records the
 * legs' identities. An identity that two devices have finds neither. The paths below a multipath device do
 * not count as duplicates, as it has an identity of its own.
 *
 * @param declared what the declared names lead to; null: nothing.
 * @param others all other devices of the machine.
 * @param boot the present boot. If it is that of the record, legs without identity are found by their numbers.
 */
export function chooseLegs<Leg extends FoundLeg>(
  record: (Pick<ImageRecord, 'legs'> & Partial<RecordedLegs>) | null,
  declared: readonly (Leg | null)[],
  others: readonly Leg[],
  boot: string | null = null,
): ChosenLegs<Leg> {
  const present = new Set([...declared, ...others].map((leg) => leg && keyOf(leg)));
  const known = (record?.legs ?? []).map((identity, i) => {
    const leg = boot !== null && record?.boot === boot ? record.devices?.[i] : undefined;
    // A disk that was plugged again has another sequence number.
    return identity ?? (leg !== undefined && present.has(keyOf(leg)) ? keyOf(leg) : null);
  });
  // If a recorded leg cannot be distinguished from other devices, an unknown device may be that leg.
  if (known.length === 0 || known.includes(null)) return { legs: declared, strangers: [] };
  const areAllPresent = known.every((key) => present.has(key));
  const isStranger = (leg: Leg): boolean =>
    !known.includes(keyOf(leg)) && (leg.identity !== null || areAllPresent);
  const strangers = declared.filter((leg) => leg !== null && isStranger(leg)) as Leg[];
  const used = new Set(declared.map((leg) => leg && keyOf(leg)));
  const candidates = others.filter((leg) => known.includes(keyOf(leg)) && !used.has(keyOf(leg)));
  const isOnce = (keys: readonly (string | null)[], leg: Leg): boolean =>
    keys.indexOf(keyOf(leg)) === keys.lastIndexOf(keyOf(leg));
  const elsewhere = candidates.filter((leg) => isOnce(candidates.map(keyOf), leg) && isOnce(known, leg));
  const legs = declared.map((leg) =>
    leg === null || strangers.includes(leg) ? (elsewhere.shift() ?? null) : leg,
  );
  return { legs, strangers };
}

/** A key that is unique to a device during one boot. */
const keyOf = ({ identity, deviceNumber, sequence }: FoundLeg): string | null =>
  identity ?? (deviceNumber === null || sequence === null ? null : `${deviceNumber} ${sequence}`);

/**
 * How well a record knows a device.
 * - `certain`: by its identity, or by its number in the same boot.
 * - `by-name`: one of the two has no identity, and their names are equal or unknown.
 */
export type LegMatch = 'certain' | 'by-name' | 'none';

/** Compares a device with the legs of a record. */
export function matchOf(
  { devices, boot: recordedBoot }: RecordedLegs,
  device: FoundLeg & { readonly name: string },
  boot: string,
): LegMatch {
  const key = device.identity !== null || recordedBoot === boot ? keyOf(device) : null;
  if (key !== null && devices.some((leg) => keyOf(leg) === key)) return 'certain';
  const isNamesake = ({ identity, name }: RecordedLeg): boolean =>
    (identity === null || device.identity === null) &&
    (name === '' || name === device.name.slice(0, LEG_NAME_BYTES));
  return devices.some(isNamesake) ? 'by-name' : 'none';
}

/**
 * The record that the log needs after legs were used without their mirror. If that is one leg, which had all
 * data and can be found again, it now has more than the others, which become stale. Otherwise all become
 * stale, and no mirror begins until the operator has chosen a leg. All regions have to become dirty, too.
 *
 * @param used the identities of those legs.
 * @param now seconds since 1970.
 */
export function recordAfterBareUse(
  record: ImageRecord,
  used: readonly LegIdentity[],
  now: number,
): ImageRecord {
  const [identity = null] = used;
  const its = record.devices.filter((leg) => leg.identity === identity);
  const newest = identity !== null && used.length === 1 && its.length === 1 ? its[0] : undefined;
  const devices = record.devices.map((leg) =>
    leg === newest || leg.staleSince !== null ? leg : { ...leg, staleSince: now, isNew: true },
  );
  return { ...record, devices };
}

/**
 * The record that the log needs before a mirror begins with these legs only: the others lack what is written
 * from now on. Null: no leg is missing, or the mirror must not begin at all.
 *
 * @param now seconds since 1970.
 */
export function recordWithout(
  record: ImageRecord,
  present: readonly FoundLeg[],
  boot: string,
  now: number,
): ImageRecord | null {
  const entries = matchLegs(record, present, boot);
  const isMissing = (leg: RecordedLegs['devices'][number]): boolean => !entries.includes(leg);
  if (!record.devices.some(isMissing) || orderLegs(record, present, boot).order === null) return null;
  const devices = record.devices.map((leg) => {
    if (!isMissing(leg)) return leg;
    // Another boot's number would be taken for one of this boot.
    const place = record.boot === boot ? leg : { ...leg, deviceNumber: null, sequence: null };
    return { ...place, staleSince: leg.staleSince ?? now, isNew: false };
  });
  return { ...record, devices };
}
