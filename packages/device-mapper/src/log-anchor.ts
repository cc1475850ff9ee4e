/**
 * A bare mirror with several log devices names one hidden device in their place, so no table of the mirror
 * depends on one of them. That anchor holds the log devices that work. Its uuid has the id that their labels
 * share.
 */

import { SECTOR_BYTES } from '@dmlog/protocol';
import { LOG_COPIES, type TableLog } from './mirror-line.js';

const ANCHOR_UUID = /^LVM-([0-9a-f]{32})0{32}-dmlog-logs$/;

export const hasLogCopies = ({ kind, args }: TableLog): boolean =>
  kind === 'userspace' && args.includes(LOG_COPIES);

export const logAnchorName = (name: string): string => `${name}-dmlog-logs`;

export const logAnchorUuid = (id: string): string => logAnchorName(`LVM-${id}${'0'.repeat(32)}`);

/** The id in this device-mapper uuid. Null: it is no such anchor's. */
export const anchoredLog = (uuid: string): string | null => ANCHOR_UUID.exec(uuid)?.[1] ?? null;

/** The anchor begins as the first device does, which should have a current copy: it can be read as a log. */
export function logAnchorLines(
  devices: readonly { readonly deviceNumber: string; readonly roomBytes: number }[],
): string[] {
  let start = 0;
  return devices.map(({ deviceNumber, roomBytes }) => {
    const line = `${start} ${roomBytes / SECTOR_BYTES} linear ${deviceNumber} 0`;
    start += roomBytes / SECTOR_BYTES;
    return line;
  });
}

/** `major:minor` of the devices in an anchor's table. */
export const anchoredDevices = (lines: readonly string[]): string[] =>
  lines.flatMap((line) => line.split(' ')[3] ?? []);
