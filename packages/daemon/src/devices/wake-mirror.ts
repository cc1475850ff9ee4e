import { SECTOR_BYTES } from '@dmlog/base';
import { nodePathsOf } from '@dmlog/block-device';
import { parseMirrorLine } from '@dmlog/device-mapper';
import { SHELLS } from '@dmlog/device-mapper/internal';
import { findMirror } from './live-mirror.js';

/**
 * A read of a suspended mirror blocks until the resume. Nothing depends on the read, so the wait is bounded.
 */
const WAKE_MS_MAX = 2000;

/**
 * Makes the kernel's worker of a mirror run once, by a read. Nothing else wakes it, and only the worker
 * raises the event that all is in sync, which `dmsetup wait` waits for (dm-raid1.c, do_recovery).
 *
 * Another process reads (rule: never wait for the mirror). Never rejects.
 *
 * @param legs `major:minor` of each. Some may be gone.
 * @param sector of the mirror target, a multiple of 8.
 * @param isNeeded is called just before the read, because an open mirror cannot be removed.
 */
export async function wakeMirror(
  uuid: string,
  legs: readonly string[],
  sector: number,
  isNeeded: () => boolean,
): Promise<void> {
  let found: Awaited<ReturnType<typeof findMirror>> = null;
  for (const leg of legs) found ??= await findMirror(uuid, leg).catch(() => null);
  const [path] = found === null ? [] : await nodePathsOf(found.deviceNumber).catch(() => []);
  const line = found?.lines.find((text) => parseMirrorLine(text)?.log.uuid === uuid);
  if (path === undefined || line === undefined || !isNeeded()) return;
  const skip = (Number.parseInt(line, 10) + sector) * SECTOR_BYTES;
  const read = [
    `if=${path}`,
    `skip=${skip}`,
    'iflag=direct,skip_bytes',
    'bs=4096',
    'count=1',
    'of=/dev/null',
  ];
  await SHELLS.run('dd', read, { timeoutMs: WAKE_MS_MAX, outlivesTimeout: true }).catch(() => {});
}
