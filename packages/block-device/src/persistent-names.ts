import { readdir, realpath, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { deviceNumberOf } from './sysfs.js';

/**
 * Folders of names that stay with a disk, the best first. Names that come from a file system are left out:
 * they are the same for all legs.
 */
const FOLDERS = ['disk/by-id', 'disk/by-partuuid', 'mapper'];

/**
 * A name of the device that survives a reboot: the typed name if it does, else one of udev's. Null if there
 * is none.
 */
export async function persistentName(
  devicePath: string,
  number: string,
  devRoot = '/dev',
): Promise<string | null> {
  const path = devicePath.startsWith(`${devRoot}/`) ? devicePath : '';
  const isLasting = FOLDERS.some((folder) => path.startsWith(`${devRoot}/${folder}/`));
  if (isLasting && !isByContent(basename(path))) return path;
  // A volume's name, as LVM makes it.
  if (/^\/dev\/[^/]+\/[^/]+$/.test(path) && (await realpath(path).catch(() => path)).includes('/dm-'))
    return path;
  for (const folder of FOLDERS) {
    const names = await readdir(`${devRoot}/${folder}`).catch(() => []);
    const its: string[] = [];
    for (const name of names.filter((one) => !isByContent(one))) {
      const found = await stat(`${devRoot}/${folder}/${name}`).catch(() => null);
      if (found?.isBlockDevice() && deviceNumberOf(found.rdev) === number) its.push(name);
    }
    const best = its.sort((a, b) => rankOf(a) - rankOf(b) || a.localeCompare(b))[0];
    if (best !== undefined) return `${devRoot}/${folder}/${best}`;
  }
  return null;
}

/** All legs and the mirror itself have the uuid of a PV that lies on the mirror. */
const isByContent = (name: string): boolean => name.startsWith('lvm-pv-uuid-');

/** Worldwide names before those of a model and a slot. */
const rankOf = (name: string): number => (/^(wwn-|nvme-eui|nvme-uuid|dm-uuid-)/.test(name) ? 0 : 1);
