import type { LegIo, LegPlace, openLegs } from '@dmlog/block-device/internal';

/** Opens the legs. One that cannot be opened fails its I/O instead. Never rejects. */
export function openAnyLegs(open: typeof openLegs, places: readonly LegPlace[]): Promise<LegIo[]> {
  const openOne = (place: LegPlace) => open([place]).catch((cause: unknown) => [failingLeg(place, cause)]);
  return open(places).catch(async () => (await Promise.all(places.map(openOne))).flat());
}

function failingLeg(place: LegPlace, error: unknown): LegIo {
  const fail = () => Promise.reject(error);
  return { place, read: fail, write: fail, close: async () => {} };
}
