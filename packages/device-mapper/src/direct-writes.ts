/**
 * The fourth device of a mirror with direct writes. It sends the writes of hot extents past the daemon:
 *
 *     m                 delay, 0 ms: reads to m-dmlog-reads, writes to the next, flushes to m-dmlog-writes
 *     m-dmlog-routes    linear segments: hot ones on m-dmlog-reads, the others on m-dmlog-writes
 */
import { withArgument } from './direct-reads.js';
import type { TableLog } from './mirror-line.js';

/** The log's argument. A daemon that does not know it refuses the log: it would clean hot extents. */
const ARGUMENT = 'direct_writes';

/** Sectors `from..to-1`. */
export type SectorRange = readonly [from: number, to: number];

/** The inner devices, as a table names them. */
export interface InnerDevices {
  readonly reads: string;
  readonly writes: string;
}

export const hasDirectWrites = ({ kind, args }: TableLog): boolean =>
  kind === 'userspace' && args.includes(ARGUMENT);

/** The line of a mirror with direct reads, for a device with or without direct writes. */
export const withDirectWrites = (line: string, isOn: boolean): string => withArgument(line, ARGUMENT, isOn);

/** The table of the device that users open. Each segment of `routes` would repeat a flush. */
export const routedOuterLine = (sectors: number, { reads, writes }: InnerDevices, routes: string): string =>
  `0 ${sectors} delay ${reads} 0 0 ${routes} 0 0 ${writes} 0 0`;

/** The table of the device for routes. `hot`: ascending, and no two touch. */
export function routesLines(
  sectors: number,
  { reads, writes }: InnerDevices,
  hot: readonly SectorRange[],
): string[] {
  const borders = [0, ...hot.flat(), sectors].map((sector) => Math.min(sector, sectors));
  return borders.slice(1).flatMap((to, i) => {
    const from = borders[i] as number;
    return to > from ? `${from} ${to - from} linear ${i % 2 === 0 ? writes : reads} ${from}` : [];
  });
}

/** The sectors that such a table does not send to the device `writes`. */
export function hotRangesOf(lines: readonly string[], writes: string): SectorRange[] {
  return lines.flatMap((line): SectorRange[] => {
    const [from, length, , device] = line.split(' ');
    return device === writes ? [] : [[Number(from), Number(from) + Number(length)]];
  });
}
