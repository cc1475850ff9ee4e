/** Which devices a declared mirror begins with. */
import { type FoundLeg, type ImageRecord, matchLegs, orderLegs, type RecordedLegs } from '@dmlog/log';

export interface ChosenLegs<Leg extends FoundLeg> {
  /** In the declared order; null: the leg is missing. */
  readonly legs: readonly (Leg | null)[];
  /** Devices that stand where a leg was declared, and are none that the log knows. */
  readonly strangers: readonly Leg[];
}

/**
 * Finds each leg, also where its name leads to another disk by now, or to none. The log device records the
 * legs' identities.
 *
 * @param declared what the declared names lead to; null: nothing.
 * @param others all other devices of the machine.
 */
export function chooseLegs<Leg extends FoundLeg>(
  record: Pick<ImageRecord, 'legs'> | null,
  declared: readonly (Leg | null)[],
  others: readonly Leg[],
): ChosenLegs<Leg> {
  // If a recorded leg has no identity, an unknown device may be that leg.
  const known = record?.legs ?? [];
  if (known.length === 0 || known.includes(null)) return { legs: declared, strangers: [] };
  const isStranger = (leg: Leg): boolean => leg.identity !== null && !known.includes(leg.identity);
  const strangers = declared.filter((leg) => leg !== null && isStranger(leg)) as Leg[];
  const used = new Set(declared.map((leg) => leg?.identity));
  const elsewhere = others.filter(({ identity }) => known.includes(identity) && !used.has(identity));
  const legs = declared.map((leg) =>
    leg === null || strangers.includes(leg) ? (elsewhere.shift() ?? null) : leg,
  );
  return { legs, strangers };
}

/**
 * What the log has to say before a mirror begins with these legs only: the others lack what is written from
 * now on. Null: no leg is missing, or the mirror must not begin at all.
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
