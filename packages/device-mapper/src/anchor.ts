/**
 * A labelled mirror has its log on its legs. Its table names a tiny device in the place of a log device, the
 * anchor. The anchor holds nothing: its uuid says which mirror this is, and its holder is that mirror.
 */

import type { TableLog } from './mirror-line.js';

/** The log's argument. A daemon that does not know it refuses the log. */
export const LABELLED = 'labelled';

const ANCHOR_UUID = /^LVM-([0-9a-f]{32})0{32}-dmlog-anchor$/;

export const isLabelled = ({ kind, args }: TableLog): boolean =>
  kind === 'userspace' && args.includes(LABELLED);

export const anchorName = (name: string): string => `${name}-dmlog-anchor`;

/** `mirror`: the id in the labels. The uuid hides the device as those of other inner devices do. */
export const anchorCommand = (name: string, mirror: string): readonly string[] => [
  ...['create', anchorName(name), '--uuid', anchorName(`LVM-${mirror}${'0'.repeat(32)}`)],
  ...['--table', '0 8 error'],
];

/** The id of the mirror whose anchor has this device-mapper uuid. Null: it is no anchor. */
export const anchoredMirror = (uuid: string): string | null => ANCHOR_UUID.exec(uuid)?.[1] ?? null;

/** The uuid of a labelled mirror's log: its id, with the usual dashes. */
export const logUuidOf = (mirror: string): string =>
  mirror.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');

export const labelledMirrorOf = (logUuid: string): string => logUuid.replaceAll('-', '');
