/** The partitions that udev has kpartx map on a mirror. */

import { writeFile } from 'node:fs/promises';
import { namesIn, textIn } from '@dmlog/base';
import type { MirrorEnvironment } from '../environment/environment.js';
import { mapperDirectoryOf } from '../tables/live-table.js';

/** Device-mapper names of the mapped partitions. They hold the mirror open. */
export function mappedPartitions(mirror: string, { sysfsRoot }: MirrorEnvironment): string[] {
  const directory = mapperDirectoryOf(mirror, sysfsRoot);
  if (directory === undefined) return [];
  return namesIn(`${directory}/holders`)
    .filter((holder) => /^part\d+-/.test(textIn(`${sysfsRoot}/block/${holder}/dm/uuid`)))
    .map((holder) => textIn(`${sysfsRoot}/block/${holder}/dm/name`));
}

/** Has udev map the partitions again, after a removal that has failed halfway. */
export async function remapPartitions(mirror: string, { sysfsRoot }: MirrorEnvironment): Promise<void> {
  const directory = mapperDirectoryOf(mirror, sysfsRoot);
  if (directory !== undefined) await writeFile(`${directory}/uevent`, 'change').catch(() => {});
}
