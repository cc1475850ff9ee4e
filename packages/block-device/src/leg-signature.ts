import { runOnThread, SECTOR_BYTES, withTimeout } from '@dmlog/base';
import { nodePathsOf } from './sysfs.js';

const BLKID_MS_MAX = 30_000;

/**
 * blkid reads through the page cache of the leg, which writes through the mirror do not update. Its status 2
 * means that it found nothing, 8 that it found several things.
 */
const PROBE = `PATH="$PATH:/usr/sbin:/sbin"
blockdev --flushbufs "$1" || exit
blkid -p -O "$2" -S "$3" -o export -s TYPE -s UUID -s PTTYPE -s PTUUID "$1"
case $? in 0|2) ;; 8) echo TYPE=several ;; *) exit 1 ;; esac`;

/** What a leg holds, as `TYPE=ext4 UUID=…`; empty: nothing that blkid knows. Rejects if blkid fails. */
export async function signatureOf(
  { deviceNumber, offsetSectors }: { readonly deviceNumber: string; readonly offsetSectors: number },
  sectors: number,
): Promise<string> {
  const [path] = await nodePathsOf(deviceNumber);
  const args = [path as string, String(offsetSectors * SECTOR_BYTES), String(sectors * SECTOR_BYTES)];
  // The timer keeps a command's process alive, which the thread does not. A blkid on a hung disk outlasts its kill.
  const output = await withTimeout(
    runOnThread('sh', ['-c', PROBE, 'sh', ...args], '', BLKID_MS_MAX),
    BLKID_MS_MAX,
  );
  if (output === undefined) throw new Error(`blkid did not end on ${path} within ${BLKID_MS_MAX / 1000} s`);
  return output
    .split('\n')
    .filter((line) => /^(PT)?(TYPE|UUID)=/.test(line))
    .sort()
    .join(' ');
}
