import { cpSync, existsSync, rmSync } from 'node:fs';
import { cached, missingLibraryPackages, unpackPackages } from './packages.js';

/** udev, and the programs that look for their own signatures on disks. */
const STORAGE_PACKAGES = [
  'udev',
  'dmsetup',
  'kmod',
  'lvm2',
  'dmeventd',
  'mdadm',
  'btrfs-progs',
  'cryptsetup-bin',
  'kpartx',
  'fdisk',
];

export const ensureStoragePackages = (): Promise<string> => ensureTree('storage-system', STORAGE_PACKAGES);

/** corosync with a quorum device and its server. */
export const ensureQuorumPackages = (): Promise<string> =>
  ensureTree('quorum-system', ['corosync', 'corosync-qdevice', 'corosync-qnetd']);

/** gfs2 and its lock manager, and an mdadm that finds the lock manager's library. */
export const ensureGfs2Packages = (): Promise<string> =>
  ensureTree('gfs2-system', ['dlm-controld', 'gfs2-utils', 'mdadm']);

/** LVM for shared volume groups. */
export const ensureSharedLvmPackages = (): Promise<string> =>
  ensureTree('shared-lvm-system', ['lvm2', 'lvm2-lockd']);

/** Pacemaker's command line without its Ruby daemon, and the fence agents without their cloud libraries. */
export const ensurePcsPackages = (): Promise<string> =>
  ensureTree('pcs-system', ['pcs', 'python3', 'python3-pexpect'], ['fence-agents']);

/**
 * A tree with Debian's packages and the libraries that the host lacks, to be copied over a guest's root.
 * Unpacked, not installed: they would act on the host.
 *
 * @param alone more packages, whose libraries are not needed.
 */
async function ensureTree(
  name: string,
  packages: readonly string[],
  alone: readonly string[] = [],
): Promise<string> {
  const directory = await cached(`tools/${name}`, async (target) => {
    const root = `${target}/root`;
    await unpackPackages([...packages, ...alone, ...(await missingLibraryPackages(...packages))], root);
    // In a guest these are links into /usr.
    for (const top of ['bin', 'sbin', 'lib'].filter((entry) => existsSync(`${root}/${entry}`))) {
      cpSync(`${root}/${top}`, `${root}/usr/${top}`, { recursive: true, verbatimSymlinks: true });
      rmSync(`${root}/${top}`, { recursive: true });
    }
    // The hardware database is about keyboards and the like.
    for (const unused of ['share/doc', 'share/locale', 'share/man', 'lib/udev/hwdb.d'])
      rmSync(`${root}/usr/${unused}`, { recursive: true, force: true });
  });
  return `${directory}/root`;
}
