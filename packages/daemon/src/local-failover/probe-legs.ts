import { withTimeout } from '@dmlog/base';
import { canReadPage, findLeg } from '@dmlog/block-device/internal';
import type { RecordedLeg, RecordedLegs } from '@dmlog/log';
import { type ImageDoubt, type ImageSubject, matchLegs } from '@dmlog/log/internal';
import { passesFlush } from '../failover/leg-probe.js';
import type { LegSearch } from '../failover/leg-search.js';
import type { WatchedMirror } from './watched-mirror.js';

/** Runs a test that flushes a leg of a local mirror, so that neither a lost cache nor the table's end passes it by. */
function flushing(
  { recorded, failures }: WatchedMirror,
  leg: RecordedLeg,
  test: (onLostCache: () => void) => Promise<boolean>,
): Promise<boolean> {
  const testing = test(() => {
    // No other leg has what a lone leg has lost.
    if (recorded?.inTable !== 1) failures.addLostCaches([leg.deviceNumber ?? '']);
  });
  failures.flushBegins(testing);
  return testing;
}

/** See `passesFlush`. False once the mirror's table has ended: the next would miss the failure. */
export async function flushLeg(
  mirror: WatchedMirror,
  leg: RecordedLeg,
  flush: LegSearch['flush'],
): Promise<boolean> {
  return mirror.isLive && flushing(mirror, leg, (onLostCache) => passesFlush(leg, flush, onLostCache));
}

/** See `LegSearch.fails`. */
export async function failsTest(
  mirror: WatchedMirror,
  leg: RecordedLeg,
  { fails }: LegSearch,
): Promise<boolean> {
  return fails !== undefined && flushing(mirror, leg, (onLostCache) => fails(leg, onLostCache));
}

/** RESUME waits for the probe. A leg that takes longer counts as neither dead nor working. */
const READ_MS_MAX = 1000;

/** The quick test by which a first leg is chosen. Undefined: the leg is slow. Never rejects. */
export const isReadable = ({
  deviceNumber,
  offsetSectors,
}: Pick<RecordedLeg, 'deviceNumber' | 'offsetSectors'>): Promise<boolean | undefined> =>
  withTimeout(
    canReadPage(deviceNumber ?? '', offsetSectors).catch(() => false),
    READ_MS_MAX,
  );

/**
 * Finds a first leg that has died unnoticed. Once the table has begun, the other legs count as being copied
 * from it, and the mirror cannot go on with them. If no leg works, any may be the one that comes back. Null: the
 * table may begin. Never rejects.
 */
export async function doubtDeadFirst(
  record: RecordedLegs | null,
  { devices = [], boot = null, hidesFailures = false }: ImageSubject,
): Promise<ImageDoubt | null> {
  const [first, ...others] = devices;
  if (record === null || first === undefined || others.length === 0) return null;
  // Until the next table, the kernel reads from any of the others.
  if (matchLegs(record, devices, boot).some((leg) => leg?.staleSince !== null)) return null;
  if ((await isReadable(first)) !== false) return null;
  const readable = await Promise.all(others.map(isReadable));
  let rightFirst = readable.indexOf(true) + 1;
  if (readable.every((is) => is === false) && !hidesFailures) {
    const plugged = await Promise.all(devices.map(isPlugged));
    if (!plugged.includes(false))
      return { reason: 'no leg can be read', copies: false, areOthersComplete: true };
    // A pulled disk has lost its cache. `refresh` finds it again only by the record of a table that began.
    rightFirst = Math.max(0, plugged.indexOf(true));
  }
  return rightFirst === 0 ? null : { ...unreadable(first, rightFirst), areOthersComplete: true };
}

/**
 * As {@link doubtDeadFirst}, for a table that also has a stale or a new leg. Null: the first leg works, or no other
 * complete one does. Never rejects.
 */
export async function doubtDeadSource(
  record: RecordedLegs,
  { devices = [], boot = null }: ImageSubject,
): Promise<ImageDoubt | null> {
  const [first] = devices;
  const isComplete = matchLegs(record, devices, boot).map((leg) => leg?.staleSince === null);
  if (first === undefined || !isComplete.includes(false) || !isComplete.includes(true, 1)) return null;
  if ((await isReadable(first)) !== false) return null;
  const isSource = await Promise.all(devices.map((leg, at) => at > 0 && isComplete[at] && isReadable(leg)));
  const rightFirst = isSource.indexOf(true);
  return rightFirst < 0 ? null : unreadable(first, rightFirst);
}

/**
 * `sync` overrules the record. But a change of legs chooses its first leg before the previous table ends, and that
 * leg may fail in between. Null: it has not, or no other leg is better. Never rejects.
 */
export async function doubtFailedFirst(
  previous: RecordedLegs | null,
  { devices = [], hidesFailures = false }: ImageSubject,
): Promise<ImageDoubt | null> {
  const had = previous?.devices.slice(0, previous.inTable) ?? [];
  const entries = devices.map(({ deviceNumber }) => had.find((leg) => leg.deviceNumber === deviceNumber));
  if (entries[0] === undefined || hidesFailures) return null;
  // The daemon that met the failure may have died before it recorded that.
  if (entries[0].staleSince === null && (await isReadable(entries[0])) !== false) return null;
  const isSource = await Promise.all(entries.map((leg) => leg?.staleSince === null && isReadable(leg)));
  const rightFirst = isSource.indexOf(true);
  const reason = `the first leg, ${entries[0].name}, has failed since this table was loaded`;
  return rightFirst < 0 ? null : { reason, copies: false, rightFirst };
}

const unreadable = (first: Pick<RecordedLeg, 'name' | 'deviceNumber'>, rightFirst: number): ImageDoubt => ({
  reason: `the first leg, ${first.name || first.deviceNumber}, cannot be read`,
  copies: false,
  rightFirst,
});

const isPlugged = ({ deviceNumber }: Pick<RecordedLeg, 'deviceNumber'>): Promise<boolean> =>
  findLeg(deviceNumber ?? '').then(
    () => true,
    () => false,
  );
