import { mirrorNameOf } from './direct-reads.js';
import { isLabelled } from './labelled.js';
import { parseDevices, parseLines } from './lines.js';
import { standInNumber } from './mirror-legs.js';
import {
  acknowledgesWithout,
  isClustered,
  type MirrorLine,
  parseMirrorLine,
  withLegFirst,
} from './mirror-line.js';
import { hasLostWrites, type MirrorLeg, type MirrorStatus, parseMirrorStatus } from './mirror-status.js';
import { allTables, type Dmsetup, queryAllDevices } from './run.js';

/** One mirror of a live table. */
export interface LiveMirror {
  /** The name of its device, as dmsetup prints it. */
  readonly name: string;
  readonly line: MirrorLine;
  /** The kernel's status of it. Null if its table was removed between the two queries. */
  readonly status: MirrorStatus | null;
}

/** All mirrors of this machine, with the state of their legs. Rejects if dmsetup fails. */
export async function readMirrors(run: Dmsetup): Promise<LiveMirror[]> {
  const tables = parseDevices(await allTables(run));
  const isMirror = (line: string): boolean => parseMirrorLine(line) !== null;
  if (!tables.some(({ lines }) => lines.some(isMirror))) return [];
  // Without --noflush the status of a thin pool, which has no part in this, would commit its metadata.
  const statuses = new Map(
    parseDevices(await queryAllDevices(run, ['status', '--noflush'])).map(({ name, lines }) => [name, lines]),
  );
  return tables.flatMap(({ name, lines }) =>
    lines.flatMap((text) => {
      const line = parseMirrorLine(text);
      if (line === null) return [];
      return [{ name, line, status: statusAt(statuses.get(name) ?? [], line.start) }];
    }),
  );
}

function statusAt(lines: readonly string[], start: string): MirrorStatus | null {
  const found = lines.map(parseMirrorStatus).find((status) => status?.start === start);
  return found ?? null;
}

/**
 * The lines of a device for a reload, each mirror with a leg first that has all writes. The kernel copies
 * from the first leg. If a mirror acknowledged writes that its first leg failed, a reload of the same line
 * would put old data over new.
 *
 * Clustered mirrors stay as they are: a region that is not in sync is written to the first leg alone, which
 * has to be the same on all nodes. A labelled mirror acknowledges such writes only if it has no other leg.
 */
export async function completeLegsFirst(
  run: Dmsetup,
  name: string,
  lines: readonly string[],
): Promise<readonly string[]> {
  const mayLack = (line: string): boolean => {
    const mirror = parseMirrorLine(line);
    return (
      mirror !== null && acknowledgesWithout(mirror) && !isClustered(mirror.log) && !isLabelled(mirror.log)
    );
  };
  if (!lines.some(mayLack)) return lines;
  const statuses = parseLines(await run(['status', name]));
  const hasFailedFirst = statuses.some((line) =>
    parseMirrorStatus(line)?.legs.slice(0, 1).some(hasLostWrites),
  );
  // A stand-in completes flushes, so it can look healthier than the leg that has failed one.
  const standIn = hasFailedFirst ? await standInNumber(run, mirrorNameOf(name)).catch(() => null) : null;
  return lines.map((line) => {
    if (!mayLack(line)) return line;
    const status = statusAt(statuses, line.split(' ', 1)[0] as string);
    const legs = status?.legs ?? [];
    // The first leg is the source of every copy. Another leg may have failed one.
    const complete = legs.flatMap(({ health, device }, at) =>
      at === 0 || (device !== standIn && (health === 'A' || health === 'R')) ? at : [],
    );
    // A first leg that has failed a read may be dead. The next table's resync would leave no other leg complete.
    const isDoubted = legs[0]?.health === 'R' && status?.inSync === status?.regions;
    const healthy = isDoubted ? complete.filter((at) => legs[at]?.health === 'A') : [];
    return withHealthyFirst(line, legs, healthy.length > 0 ? healthy : complete);
  });
}

/**
 * Puts the healthiest of the complete legs first. The first leg stays if it is complete, and has lost no write.
 *
 * @param legs from the status of the live table.
 * @param complete the places of the legs that had all data when that table began, or have got it since.
 */
export function withHealthyFirst(
  line: string,
  legs: readonly MirrorLeg[],
  complete: readonly number[],
): string {
  const sound = complete.filter((at) => legs[at] !== undefined && !hasLostWrites(legs[at]));
  const first = sound.find((at) => at === 0 || legs[at]?.health === 'A') ?? sound[0] ?? complete[0] ?? 0;
  return first === 0 ? line : withLegFirst(line, first);
}
