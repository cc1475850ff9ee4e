/**
 * The three devices of a mirror with direct reads. The kernel fails every read ahead on a mirror with a
 * userspace log, so reads take another way:
 *
 *     m                 delay, 0 ms: reads to the first, all else to the second
 *     m-dmlog-reads     a kernel mirror of the complete legs
 *     m-dmlog-writes    the mirror with the userspace log
 *
 * direct-writes.ts adds a fourth.
 */
import { createHash } from 'node:crypto';
import type { TableLeg } from './mirror-legs.js';
import { formatMirrorLine, parseMirrorLine, type TableLog } from './mirror-line.js';

/** The log's argument. A daemon that does not know it refuses the log: it would not keep the reads right. */
const ARGUMENT = 'direct_reads';
const INNER = /-dmlog-(reads|writes|routes|anchor|logs)$/;
/** 1 GiB. The kernel splits requests at the borders of regions. */
const READ_REGION_SECTORS_MAX = 2 ** 21;

export type InnerRole = 'reads' | 'writes' | 'routes';

export const innerName = (mirror: string, role: InnerRole): string => `${mirror}-dmlog-${role}`;

/** The name under which users know the mirror that this device is, or is a part of. */
export const mirrorNameOf = (device: string): string => device.replace(INNER, '');

/**
 * The device-mapper uuid of an inner device. It has the form of LVM's internal volumes, which libblkid, udev
 * and LVM skip without any configuration.
 */
export const innerUuid = (logUuid: string, role: InnerRole): string =>
  innerName(`LVM-${createHash('sha256').update(logUuid).digest('hex')}`, role);

export const isInnerUuid = (uuid: string): boolean => uuid.startsWith('LVM-') && INNER.test(uuid);

export const hasDirectReads = ({ kind, args }: TableLog): boolean =>
  kind === 'userspace' && args.includes(ARGUMENT);

/** The line of a mirror with a userspace log, for a device with or without direct reads. */
export const withDirectReads = (line: string, isOn: boolean): string => withArgument(line, ARGUMENT, isOn);

export function withArgument(line: string, argument: string, isOn: boolean): string {
  const mirror = parseMirrorLine(line);
  if (mirror === null) return line;
  const args = mirror.log.args.filter((token) => token !== argument);
  return formatMirrorLine({ ...mirror, log: { ...mirror.log, args: isOn ? [...args, argument] : args } });
}

/** The table of the device that users open. `reads` and `writes`: the inner devices. */
export const outerLine = (sectors: number, reads: string, writes: string): string =>
  `0 ${sectors} delay ${reads} 0 0 ${writes} 0 0`;

/** The table of the device for reads, as the kernel lists it. It reads the first leg until that fails. */
export function readsLine(sectors: number, legs: readonly TableLeg[]): string {
  const places = legs.map(({ device, offsetSectors }) => `${device} ${offsetSectors}`).join(' ');
  if (legs.length === 1) return `0 ${sectors} linear ${places}`;
  const regionSectors = Math.min(READ_REGION_SECTORS_MAX, 2 ** Math.floor(Math.log2(sectors)));
  return `0 ${sectors} mirror core 2 ${regionSectors} nosync ${legs.length} ${places} 1 handle_errors`;
}

/** The same for reads that go through the device `writes`. That is slow, and always right. */
export const indirectLine = (sectors: number, writes: string): string =>
  readsLine(sectors, [{ device: writes, offsetSectors: 0 }]);
