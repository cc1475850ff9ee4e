import type { LegIo, LegPlace, openLegs } from '@dmlog/block-device/internal';
import type { RecordedLegs } from '@dmlog/log';

/**
 * The result of `find`, if the daemon may write the legs that are not pulled. Else null. A leg that is pulled
 * meanwhile fails `mayWrite`, and is no reason to leave the others to the kernel. Each round has one leg less.
 */
export async function writableLegs<Leg extends { readonly isPulled?: boolean }>(
  find: () => Promise<readonly Leg[] | null>,
  mayWrite: (legs: readonly Leg[]) => Promise<boolean>,
): Promise<readonly Leg[] | null> {
  for (let asked = Number.POSITIVE_INFINITY; ; ) {
    const legs = await find();
    const present = legs?.filter(({ isPulled }) => isPulled !== true) ?? [];
    if (legs === null || present.length >= asked) return null;
    if (await mayWrite(present)) return legs;
    asked = present.length;
  }
}

/** Opens the legs. One that cannot be opened fails its I/O instead. Never rejects. */
export function openAnyLegs(open: typeof openLegs, places: readonly LegPlace[]): Promise<LegIo[]> {
  const openOne = (place: LegPlace) => open([place]).catch((cause: unknown) => [failingLeg(place, cause)]);
  return open(places).catch(async () => (await Promise.all(places.map(openOne))).flat());
}

function failingLeg(place: LegPlace, error: unknown): LegIo {
  const fail = () => Promise.reject(error);
  return { place, read: fail, write: fail, close: async () => {} };
}

/** The legs that the table has, or null if a device number is not known. */
export function placesOf({ devices, inTable }: RecordedLegs): LegPlace[] | null {
  const places = devices
    .slice(0, inTable)
    .flatMap(({ deviceNumber, ...leg }) => (deviceNumber === null ? [] : { ...leg, deviceNumber }));
  return places.length === inTable ? places : null;
}
