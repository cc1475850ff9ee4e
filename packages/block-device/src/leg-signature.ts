import { SECTOR_BYTES } from '@dmlog/base';
import { SHELLS } from '@dmlog/device-mapper/internal';
import { nodePathsOf } from './sysfs.js';

const BLKID_MS_MAX = 30_000;

/**
 * blkid reads through the page cache of the leg, which writes through the mirror do not update. Its status 2
 * means that it found nothing, 8 that it found several things.
 */
const PROBE = `blockdev --flushbufs "$1" || exit
blkid -p -O "$2" -S "$3" -o export -s TYPE -s UUID -s PTTYPE -s PTUUID "$1"
case $? in 0|2) ;; 8) echo TYPE=several ;; *) exit 1 ;; esac`;

/** What a leg holds, as `TYPE=ext4 UUID=…`; empty: nothing that blkid knows. Rejects if blkid fails. */
export async function signatureOf(
  { deviceNumber, offsetSectors }: { readonly deviceNumber: string; readonly offsetSectors: number },
  sectors: number,
): Promise<string> {
  const [path] = await nodePathsOf(deviceNumber);
  const args = [path as string, String(offsetSectors * SECTOR_BYTES), String(sectors * SECTOR_BYTES)];
  const output = await SHELLS.run('sh', ['-c', PROBE, 'sh', ...args], { timeoutMs: BLKID_MS_MAX });
  return output
    .split('\n')
    .filter((line) => /^(PT)?(TYPE|UUID)=/.test(line))
    .sort()
    .join(' ');
}
