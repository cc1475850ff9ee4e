/** Decides which table the device for a mirror's reads gets, and by which step. Pure. */
import type { LegPlace } from '@dmlog/block-device/internal';
import { legsIn } from '@dmlog/device-mapper';
import { indirectLine, readsLine } from '@dmlog/device-mapper/internal';
import type { InspectedDevice } from '../devices/mapper-control.js';
import type { ReadVerdict } from '../requests/served.js';

/** The wanted state of the read path. `line` is the table of the read device. */
export type WantedPath =
  | { readonly path: 'closed'; readonly closesIndirect?: true }
  | { readonly path: 'indirect'; readonly line: string; readonly why: string }
  | { readonly path: 'direct'; readonly line: string; readonly legs: readonly LegPlace[] };

export const CLOSED: WantedPath = { path: 'closed' };

export const sectorsOf = ({ lines }: InspectedDevice): number => Number(lines[0]?.split(' ')[1]);

/**
 * The legs for direct reads. The kernel reads the first, and the next only after an error.
 *
 * @param verdicts of the mirror's live logs. There are two only while a lost suspend is not noticed.
 * @param writes the device that has the log.
 * @param demoted numbers of legs that have failed a read, in the order of their failures. They are read last.
 */
export function wantedPath(
  verdicts: readonly ReadVerdict[],
  writes: InspectedDevice | null,
  demoted: readonly string[],
): WantedPath {
  const [verdict] = verdicts;
  if (verdict?.kind === 'stale') return { path: 'closed', closesIndirect: true };
  if (verdict === undefined || verdict.kind === 'halted' || writes?.lines.length !== 1) return CLOSED;
  const sectors = sectorsOf(writes);
  const indirect = (why: string): WantedPath => ({
    path: 'indirect',
    line: indirectLine(sectors, writes.deviceNumber),
    why,
  });
  if (verdict.kind === 'unsure') return indirect(verdict.why);
  const inTable = legsIn(writes.lines[0] as string);
  const complete =
    verdict.kind === 'legs'
      ? verdict.legs
      : inTable.flatMap(({ device, offsetSectors }, at) =>
          verdict.places.includes(at) ? { deviceNumber: device, name: device, offsetSectors } : [],
        );
  const places = complete.map(({ deviceNumber, offsetSectors }) =>
    inTable.findIndex((leg) => leg.device === deviceNumber && leg.offsetSectors === offsetSectors),
  );
  // Only the first leg of a table gets every write for certain.
  const lacksFirst =
    verdict.kind === 'legs' ? places[0] !== 0 && verdict.mayOmitFirst !== true : places.length === 0;
  if (verdicts.length > 1 || lacksFirst || places.includes(-1)) return indirect('its table is changing');
  const rank = ({ deviceNumber }: LegPlace): number => demoted.indexOf(deviceNumber);
  const legs = [...complete].sort((a, b) => rank(a) - rank(b));
  const tableLegs = legs.map(({ deviceNumber, offsetSectors }) => ({ device: deviceNumber, offsetSectors }));
  return { path: 'direct', line: readsLine(sectors, tableLegs), legs };
}

/**
 * Whether the table of `reads` has exactly these legs. Only such a table may follow it while extents are hot.
 */
export function hasLegs({ lines }: InspectedDevice, legs: readonly LegPlace[]): boolean {
  const [, , target, device = '', offset] = (lines[0] ?? '').split(' ');
  const live = target === 'linear' ? [{ device, offsetSectors: Number(offset) }] : legsIn(lines[0] ?? '');
  const isLive = ({ deviceNumber, offsetSectors }: LegPlace): boolean =>
    live.some((leg) => leg.device === deviceNumber && leg.offsetSectors === offsetSectors);
  return live.length === legs.length && legs.every(isLive);
}

/** Which way reads take now. */
export function pathOf(reads: InspectedDevice | null, writes: InspectedDevice | null): WantedPath['path'] {
  if (reads === null || reads.isSuspended) return 'closed';
  const isIndirect =
    writes !== null && reads.lines[0] === indirectLine(sectorsOf(reads), writes.deviceNumber);
  return isIndirect ? 'indirect' : 'direct';
}

/**
 * The next step toward `wanted`; null: none is needed.
 *
 * An indirect path is suspended before it gets another table. That suspend waits for reads in the mirror,
 * which may wait for the mirror's next table. A reload in one step would then bring the legs of the old
 * table.
 *
 * A path that may take hot writes is suspended first, too. Its next table forgets which legs have failed
 * them.
 */
export function nextStep(
  reads: InspectedDevice | null,
  writes: InspectedDevice | null,
  wanted: WantedPath,
  {
    hasFailedRead = false,
    mayBeHot = false,
  }: { readonly hasFailedRead?: boolean; readonly mayBeHot?: boolean } = {},
): 'suspend' | 'reload' | null {
  const path = pathOf(reads, writes);
  if (reads === null) return null;
  if (wanted.path === 'closed')
    return path === 'direct' || (path === 'indirect' && wanted.closesIndirect) ? 'suspend' : null;
  if (path !== 'closed' && reads.lines[0] === wanted.line && !(hasFailedRead && wanted.path === 'direct'))
    return null;
  if (path === 'direct' && mayBeHot) return 'suspend';
  return path === 'indirect' ? 'suspend' : 'reload';
}

/** Of `legs` in the mirror's order, those that a previous daemon has put behind others in the table `reads`. */
export function demotedIn(reads: InspectedDevice, legs: readonly LegPlace[]): string[] {
  const numbers = legs.map(({ deviceNumber }) => deviceNumber);
  const [first] = legsIn(reads.lines[0] ?? '');
  return numbers.slice(0, Math.max(0, numbers.indexOf(first?.device ?? '')));
}
