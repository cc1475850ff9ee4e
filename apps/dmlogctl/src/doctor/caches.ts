import { dirname } from 'node:path';
import { linkOf, textIn } from '@dmlog/base';
import type { MirrorView } from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';
import type { ProcessFinding } from './process.js';

/**
 * Reports legs with a volatile cache. The daemon flushes them before it writes clears, which is safe but
 * costs a flush. Reports nothing if no leg can be examined.
 */
export function cacheFindings({ sysfsRoot }: Environment, mirrors: readonly MirrorView[]): ProcessFinding[] {
  const caches = mirrors.flatMap(({ name, legs }) =>
    legs.map(({ device, path }) => ({
      leg: `${path ?? device} (${name})`,
      cache: cacheOf(sysfsRoot, device),
    })),
  );
  const volatile = caches.filter(({ cache }) => cache === 'write back').map(({ leg }) => leg);
  if (volatile.length > 0)
    return [
      [
        'note',
        `legs with volatile write caches: ${volatile.join(', ')}`,
        "nothing: the daemon flushes them before it calls regions clean; the kernel's own userspace log path does not",
      ],
    ];
  const isSure = caches.length > 0 && caches.every(({ cache }) => cache !== '');
  return isSure ? [['ok', 'no leg has a volatile write cache', '']] : [];
}

/** `write back` or `write through`; of a partition that of its disk. Empty where it is not known. */
function cacheOf(sysfsRoot: string, device: string): string {
  const node = `${sysfsRoot}/dev/block/${device}`;
  const own = textIn(`${node}/queue/write_cache`);
  if (own !== '') return own;
  const link = linkOf(node);
  return link === null ? '' : textIn(`${sysfsRoot}/dev/block/${dirname(link)}/queue/write_cache`);
}
