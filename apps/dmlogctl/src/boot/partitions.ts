/** The partitions that udev has kpartx map on a mirror. */
import { writeFile } from 'node:fs/promises';
import { names, read } from '../commands/system-files.js';
import type { Environment } from '../environment.js';
import { mapperDirectoryOf } from '../live-table.js';

/** Device-mapper names of the mapped partitions. They hold the mirror open. */
export function mappedPartitions(mirror: string, { sysfsRoot }: Environment): string[] {
  const directory = mapperDirectoryOf(mirror, sysfsRoot);
  if (directory === undefined) return [];
  return names(`${directory}/holders`)
    .filter((holder) => /^part\d+-/.test(read(`${sysfsRoot}/block/${holder}/dm/uuid`)))
    .map((holder) => read(`${sysfsRoot}/block/${holder}/dm/name`));
}

/** Has udev map the partitions again, after a removal that has failed halfway. */
export async function remapPartitions(mirror: string, { sysfsRoot }: Environment): Promise<void> {
  const directory = mapperDirectoryOf(mirror, sysfsRoot);
  if (directory !== undefined) await writeFile(`${directory}/uevent`, 'change').catch(() => {});
}
