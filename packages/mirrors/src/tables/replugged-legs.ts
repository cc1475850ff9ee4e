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
import { absentOf, sortLabels } from '@dmlog/legs/internal';
import { sourceFirst } from '@dmlog/log/internal';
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
 */
export async function withPluggedLegs(
  line: string,
  known: readonly LegStatus[],
  lacksLog = false,
): Promise<string> {
  const mirror = parseMirrorLine(line);
  if (mirror === null || isClustered(mirror.log) || acknowledgesWithout(mirror)) return line;
  const places = legsIn(line);
  const present = await Promise.all(places.map(({ device }) => findLeg(device).catch(() => null)));
  if (!present.includes(null)) return line;
  const finder = isLabelled(mirror.log)
    ? new LegFinder(labelledMirrorOf(mirror.log.uuid ?? ''), tablesBy(dmsetup), () => {})
    : null;
  if (finder !== null && known.every(({ identity }) => identity == null))
    return withPluggedMembers(
      line,
      places.filter((_, i) => present[i] === null),
      finder,
    );
  const legs = await Promise.all(
    places.map(async ({ device, offsetSectors }, i) => {
      const { identity = null, state } = known.find(({ deviceNumber }) => deviceNumber === device) ?? {};
      const sought = present[i] ?? { identity, deviceNumber: null, sequence: null };
      const search =
        finder === null || present[i] !== null
          ? findReadable({ ...sought, offsetSectors }, currentBoot())
          : finder.find(identity ?? '');
      const found = (await withTimeout(search, PROBE_MS_MAX)) ?? null;
      const isSource = state === 'complete' && found !== null;
      return { device: found ?? device, offsetSectors, isSource, hasStayed: found === device };
    }),
  );
  const ordered = sourceFirst(legs, ({ isSource }) => isSource);
  const goesOn =
    !(lacksLog && finder !== null) && legs.some(({ isSource, hasStayed }) => isSource && hasStayed);
  if (ordered === null || goesOn) return line;
  return withLegs(line, ordered, true);
}

/**
 * For a daemon that has started while it could read no log, and so knows no leg. The members that the table lacks
 * take the places of the `pulled` disks. The daemon holds the table until its first leg is complete.
 */
async function withPluggedMembers(
  line: string,
  pulled: readonly TableLeg[],
  finder: LegFinder,
): Promise<string> {
  const labels = (await withTimeout(finder.findLabels(), PROBE_MS_MAX)) ?? [];
  const { newest } = sortLabels(labels.map((label) => ({ label })));
  const ids = newest === null ? [] : absentOf(newest.label, []);
  const found = await Promise.all(ids.map((id) => withTimeout(finder.find(id), PROBE_MS_MAX)));
  const places = legsIn(line);
  const plugged = found.filter((number) => number != null && !places.some(({ device }) => device === number));
  const gone = [...new Set(pulled.map(({ device }) => device))];
  const legs = places.map((leg) => ({ ...leg, device: plugged[gone.indexOf(leg.device)] ?? leg.device }));
  if (plugged.length === 0) return line;
  // A member that has stayed has kept its cache.
  const ordered =
    sourceFirst(legs, ({ device }) => found.includes(device) && !plugged.includes(device)) ??
    sourceFirst(legs, ({ device }) => plugged.includes(device));
  return withLegs(line, ordered ?? legs, true);
}
