/**
 * The parts of a table that only a labelled mirror has.
 *
 * The log is on the legs, so the table names a tiny device in the place of a log device, the anchor. The anchor
 * holds nothing: its uuid says which mirror this is, and its holder is that mirror.
 *
 * The daemon takes the table only with a permit: a random argument of the log, which the daemon gives out and
 * accepts once. The permit that `dmsetup table` shows is spent.
 */

import { formatMirrorLine, PERMIT, parseMirrorLine, type TableLog } from './mirror-line.js';
import type { Dmsetup } from './run.js';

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

/** The same commands, with a new permit in each labelled table that they load. Null: the daemon needs none. */
export const withPermits =
  (run: Dmsetup, newPermit: () => string | Promise<string | null>): Dmsetup =>
  (args, input) => {
    const mirror = input === undefined ? null : parseMirrorLine(input);
    if (mirror === null || !isLabelled(mirror.log)) return run(args, input);
    return Promise.resolve(newPermit()).then((permit) => {
      if (permit === null) return run(args, input);
      const log = { ...mirror.log, args: [...mirror.log.args, `${PERMIT}${permit}`] };
      return run(args, `${formatMirrorLine({ ...mirror, log })}\n`);
    });
  };

export function withoutPermit(line: string): string {
  const mirror = parseMirrorLine(line);
  return mirror === null ? line : formatMirrorLine(mirror);
}
