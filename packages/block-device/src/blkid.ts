/** Runs blkid to find out what a device holds. It knows far more formats than signatures.ts. */

import { access } from 'node:fs/promises';
import { SECTOR_BYTES } from '@dmlog/base';
import { NOT_FOUND, ProgramError, SHELLS } from '@dmlog/device-mapper/internal';
import type { Signature } from './signatures.js';
import { nodePathsOf } from './sysfs.js';

const BLKID_MS_MAX = 60_000;
/** A daemon waits for the probe of a leg, and tries again later. */
const LEG_MS_MAX = 30_000;
/** Exit codes of blkid(8). It also ends with 2 if it cannot open the device: silently, if the device is gone. */
const NOTHING_FOUND = 2;
const AMBIVALENT = 8;
const UNKNOWN = 'unknown content';

/** Stands for content that nobody could examine: such a device must not count as empty. */
export const unknownContent = (why: string): Signature => ({ what: `${UNKNOWN} (${why})`, id: '' });
export const isUnknownContent = ({ what }: Signature): boolean => what.startsWith(UNKNOWN);

/**
 * The signatures that `blkid -p` finds on a device or in a file. Empty only if it ran and found none. blkid
 * takes a read error for "nothing here", so the caller has to make sure that the device can be read.
 */
export async function blkidSignatures(path: string): Promise<Signature[]> {
  try {
    return parseExport(await SHELLS.run('blkid', ['-p', '-o', 'export', path], { timeoutMs: BLKID_MS_MAX }));
  } catch (error) {
    if (!(error instanceof ProgramError)) throw error;
    if (error.exitCode === AMBIVALENT) return [{ what: 'several signatures (wipefs lists them)', id: '' }];
    if (error.exitCode === NOT_FOUND) return [unknownContent('blkid is missing: install util-linux')];
    if (error.exitCode !== NOTHING_FOUND || error.errors.length > 0)
      return [unknownContent(`blkid -p failed: ${error.problem}`)];
    return access(path).then(
      () => [],
      (cause: Error) => [unknownContent(`blkid -p failed: ${cause.message}`)],
    );
  }
}

/** For an empty partition blkid prints its entry in the partition table, which is no content. */
function parseExport(text: string): Signature[] {
  const value = (key: string): string => new RegExp(`^${key}=(.*)$`, 'm').exec(text)?.[1] ?? '';
  const [type, usage, table] = [value('TYPE'), value('USAGE'), value('PTTYPE')];
  const found: Signature[] = [];
  if (type !== '') {
    const article = /^[aeiou]/i.test(type) ? 'an' : 'a';
    const what = usage === 'filesystem' ? `${article} ${type} file system` : `a signature of ${type}`;
    // All members of an array have its uuid, and are no copies of each other.
    const uuid = usage === 'raid' ? '' : value('UUID') || value('LOGUUID');
    found.push({ what, id: /[^0-]/.test(uuid) ? `${uuid}${value('UUID_SUB')}` : '' });
  }
  if (table !== '') found.push({ what: `a partition table (${table})`, id: value('PTUUID') });
  return found;
}

/**
 * blkid reads through the page cache of the leg, which writes through the mirror do not update. Its status 2
 * means that it found nothing, 8 that it found several things.
 */
const PROBE_LEG = `blockdev --flushbufs "$1" || exit
blkid -p -O "$2" -S "$3" -o export -s TYPE -s UUID -s PTTYPE -s PTUUID "$1"
case $? in 0|2) ;; 8) echo TYPE=several ;; *) exit 1 ;; esac`;

/** What a leg holds, as `TYPE=ext4 UUID=…`; empty: nothing that blkid knows. Rejects if blkid fails. */
export async function signatureOf(
  { deviceNumber, offsetSectors }: { readonly deviceNumber: string; readonly offsetSectors: number },
  sectors: number,
): Promise<string> {
  const [path] = await nodePathsOf(deviceNumber);
  const args = [path as string, String(offsetSectors * SECTOR_BYTES), String(sectors * SECTOR_BYTES)];
  const output = await SHELLS.run('sh', ['-c', PROBE_LEG, 'sh', ...args], { timeoutMs: LEG_MS_MAX });
  return output
    .split('\n')
    .filter((line) => /^(PT)?(TYPE|UUID)=/.test(line))
    .sort()
    .join(' ');
}
