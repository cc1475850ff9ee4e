import { withTimeout } from '@dmlog/base';
import { currentBoot, findLeg, findReadable } from '@dmlog/block-device/internal';
import type { LegStatus } from '@dmlog/control';
import { dmsetup, legsIn, parseMirrorLine, type TableLeg, withLegs } from '@dmlog/device-mapper';
import {
  acknowledgesWithout,
  isClustered,
  isLabelled,
  labelledMirrorOf,
} from '@dmlog/device-mapper/internal';
import { RECORD_LEGS_MAX, sourceFirst } from '@dmlog/log/internal';
import { LegFinder } from '../labels/leg-finder.js';
import { tablesBy } from '../labels/scan.js';

/** A leg that does not answer a read within this time counts as absent. */
const PROBE_MS_MAX = 5000;

/**
 * A mirror's line with the present numbers of disks that were pulled and plugged again, and a complete one first.
 * Such a disk may have lost its cache. So the line stays as it is while a complete leg works in its place: the
 * daemon goes on with that leg, and takes the others back. It stays, too, where clusterd chooses the legs, or the
 * kernel has acknowledged writes that failed.
 *
 * @param known the legs in the status of the line's log.
 * @param lacksLog the copies of a labelled log have failed. The daemon cannot go on with a leg that has none.
 * @param findSources the complete legs whose copies of a labelled log are current.
 */
export async function withPluggedLegs(
  line: string,
  known: readonly LegStatus[],
  lacksLog = false,
  findSources: () => Promise<readonly string[]> = async () => [],
): Promise<string> {
  const mirror = parseMirrorLine(line);
  if (mirror === null || isClustered(mirror.log) || acknowledgesWithout(mirror)) return line;
  if (!isLabelled(mirror.log)) return withKnownLegs(line, known, null, true);
  const finder = new LegFinder(labelledMirrorOf(mirror.log.uuid ?? ''), tablesBy(dmsetup), () => {});
  const next = await withKnownLegs(line, known, finder, !lacksLog);
  return lacksLog && next === line ? withSource(line, await findSources(), finder) : next;
}

const presentOf = (places: readonly TableLeg[]) =>
  Promise.all(places.map(({ device }) => findLeg(device).catch(() => null)));

/** `mayGoOn`: the daemon can go on with a complete leg that has stayed. */
async function withKnownLegs(
  line: string,
  known: readonly LegStatus[],
  finder: LegFinder | null,
  mayGoOn: boolean,
): Promise<string> {
  const places = legsIn(line);
  const present = await presentOf(places);
  if (!present.includes(null)) return line;
  const legs = await Promise.all(
    places.map(async ({ device, offsetSectors }, i) => {
      const { identity = null, state } = known.find(({ deviceNumber }) => deviceNumber === device) ?? {};
      const sought = present[i] ?? { identity, deviceNumber: null, sequence: null };
      const search =
        finder === null || present[i] !== null
          ? findReadable({ ...sought, offsetSectors }, currentBoot())
          : identity === null
            ? Promise.resolve(null)
            : finder.find(identity);
      const found = (await withTimeout(search, PROBE_MS_MAX)) ?? null;
      const isSource = state === 'complete' && found !== null;
      return { device: found ?? device, offsetSectors, isSource, hasStayed: found === device };
    }),
  );
  const ordered = sourceFirst(legs, ({ isSource }) => isSource);
  const goesOn = mayGoOn && legs.some(({ isSource, hasStayed }) => isSource && hasStayed);
  return ordered === null || goesOn ? line : withLegs(line, ordered, true);
}

/**
 * Puts one of these legs first, if the table has none of them. The status names no legs if the daemon could never
 * read the log, and the last source may be a leg that was being replaced.
 */
async function withSource(line: string, sources: readonly string[], finder: LegFinder): Promise<string> {
  if (sources.length === 0) return line;
  const places = legsIn(line);
  const labels = await Promise.all(
    places.map(({ device }) => withTimeout(finder.read(device), PROBE_MS_MAX)),
  );
  if (labels.some((label) => typeof label === 'object' && sources.includes(label?.leg ?? ''))) return line;
  const found = await Promise.all(sources.map((id) => withTimeout(finder.find(id), PROBE_MS_MAX)));
  const device = found.find((number) => number != null && !places.some((leg) => leg.device === number));
  if (device == null) return line;
  const present = await presentOf(places);
  const kept = places.filter((_, i) => present[i] !== null);
  // The kernel needs two legs, so a pulled one may have to stay.
  const others = kept.length > 0 ? kept : places.slice(0, 1);
  return withLegs(line, [{ ...(places[0] as TableLeg), device }, ...others].slice(0, RECORD_LEGS_MAX), true);
}
